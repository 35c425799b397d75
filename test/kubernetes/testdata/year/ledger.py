"""Runs statements in the app's own database."""

import os
from urllib.parse import unquote, urlsplit

import pg8000.native


def run(statement, **parameters):
    url = urlsplit(os.environ["DATABASE_URL"])
    address = {"host": url.hostname, "port": url.port or 5432, "database": url.path[1:]}
    with pg8000.native.Connection(url.username, password=unquote(url.password), **address) as connection:
        return connection.run(statement, **parameters)
