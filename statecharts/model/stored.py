"""The base class of the values that a journal stores."""

from msgspec import Struct


class Stored(Struct, frozen=True, array_like=True, gc=False):
    """An immutable value that is encoded as the array of its fields.

    Add new fields at the end and give them defaults. Decoding fills in missing fields and ignores
    extra ones, so that workers of different versions can hand shards to each other.
    """
