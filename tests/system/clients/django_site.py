"""The function `save` of the examples with Django's ORM. Importing this configures Django."""

# ruff: noqa: DJ008 - these models are never displayed

import os
from collections.abc import Awaitable, Callable

import django
from asgiref.sync import async_to_sync
from django.conf import settings
from django.db import connections, models, transaction
from django.db.models.functions import Greatest
from django.http import HttpResponse
from django.test import AsyncClient
from django.urls import path
from psycopg.conninfo import conninfo_to_dict

from seatwarden_client import Outcome, sync
from tests.support.clients import import_example

address = conninfo_to_dict(os.environ["DATABASE_URL"])
database = {
    "ENGINE": "django.db.backends.postgresql",
    "NAME": address.pop("dbname"),
    "OPTIONS": address | import_example("callbacks.saving").CONNECTION_OPTIONS,
    "CONN_MAX_AGE": 600,
}
settings.configure(ALLOWED_HOSTS=["*"], DATABASES={"default": database}, ROOT_URLCONF=__name__)
django.setup()
urlpatterns: list[object] = []


class Action(models.Model):  # type: ignore[misc]
    pk = models.CompositePrimaryKey("table_id", "step")
    table_id = models.TextField()
    step = models.TextField()
    turn_id = models.TextField()
    action = models.TextField()

    class Meta:
        app_label = "poker"
        db_table = "actions"


class Player(models.Model):  # type: ignore[misc]
    id = models.TextField(primary_key=True)
    bank_ms = models.IntegerField()

    class Meta:
        app_label = "poker"
        db_table = "players"


def save(turn: sync.Turn, outcome: Outcome, used_ms: int) -> bool:
    event = turn.event
    with transaction.atomic():
        row, is_new = Action.objects.get_or_create(
            table_id=event.table_id,
            step=turn.step,
            defaults={"turn_id": event.turn_id, "action": outcome.action},
        )
        if is_new:
            player = Player.objects.filter(id=event.player_id)
            player.update(bank_ms=Greatest(0, models.F("bank_ms") - used_ms))
    return row.turn_id == event.turn_id


def save_and_close(turn: sync.Turn, outcome: Outcome, used_ms: int) -> bool:
    try:
        return save(turn, outcome, used_ms)
    finally:
        connections.close_all()


async def call_from_view(function: Callable[[], Awaitable[None]]) -> None:
    """Make an ASGI request, whose synchronous view calls an async function."""

    def view(_: object) -> object:
        async_to_sync(function)()
        return HttpResponse()

    urlpatterns.append(path("", view))
    response = await AsyncClient().get("/")
    assert response.status_code == 200
