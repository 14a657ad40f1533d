"""The program with all its commands, for tests that call it within their own process."""

from actors.cli.app import program

app = program()
