"""The readers of a story, applied to the `data` of a record."""

from actors.archive.columns import derive_message_columns, derive_turn_columns
from actors.explain import answer, reply
from actors.explain.story import read_story


def explain_outcome(data):
    return answer.explain_outcome(read_story(data))


def explain_sentences(data, **options):
    return answer.explain_sentences(read_story(data), **options)


def write_reply(data):
    return reply.write_reply(read_story(data))


def find_periods(data):
    return read_story(data).connection.periods


def derive_columns(record):
    data = record["data"]
    if "entries" in data:
        return derive_turn_columns(read_story(data))
    return derive_message_columns(data)
