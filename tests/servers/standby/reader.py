"""reader.py DRIVER QUERY: repeats the query on one connection, and prints each answer that differs from the last."""

import sys
import time

from connection import connect

query, last = connect(sys.argv[1]), None
while True:
    try:
        answer = " ".join(str(value) for row in query(sys.argv[2]) for value in row)
    except Exception as error:
        answer = repr(error)
    if answer != last:
        print(answer, flush=True)
    last = answer
    time.sleep(0.002)
