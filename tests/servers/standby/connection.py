"""One lasting connection to the site's database, as the site's user."""

import sqlite3


def connect(driver):
    """Returns a function that runs a statement, and returns its rows."""
    if driver == "sqlite":
        connection = sqlite3.connect("/srv/data/site.db", isolation_level=None, timeout=30)
    elif driver == "mariadb":
        import pymysql

        connection = pymysql.connect(host="127.0.0.1", user="site", password="secret", db="site", autocommit=True)
    else:
        import psycopg2

        connection = psycopg2.connect(dbname="site")
        connection.autocommit = True

    def query(statement):
        cursor = connection.cursor()
        cursor.execute(statement)
        return list(cursor.fetchall()) if cursor.description else []

    return query
