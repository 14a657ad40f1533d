"""The contract for programs: a JSON Schema (2020-12) of each message, and an AsyncAPI document.

Made from the models that read and write the messages, and kept in `files/`, which is what is shown
and served; `seatwarden schema --check` tells if the two differ.
"""
