"""uploader.py http1.1|http2|http3 ADDRESS PATH: a visitor who uploads slowly, and prints the answer's status.

It creates /tmp/uploading once the upload is well under way, and sends all the rest once /tmp/finish exists.
"""

import asyncio
import pathlib
import ssl
import subprocess
import sys
import time

HOST = "www.example.com"
# Below nginx's default limit. At 2 KB/s, it lasts over eight minutes.
SIZE = 1_000_000
PIECE = 1000
PAUSE = 0.5


def pieces():
    """The caller pauses after each piece."""
    sent = 0
    while sent < SIZE - PIECE and not pathlib.Path("/tmp/finish").exists():
        yield bytes(PIECE)
        sent += PIECE
        if sent == 6 * PIECE:
            pathlib.Path("/tmp/uploading").touch()
    yield bytes(SIZE - sent)


def upload_with_curl(protocol, address, path):
    command = ["curl", "-sSk", f"--{protocol}", "--connect-to", f"::{address}:", "-X", "POST", "-T", "-"]
    command += ["-H", f"Content-Length: {SIZE}", "-H", "Transfer-Encoding:", "-o", "/dev/null"]
    command += ["-w", "HTTP/%{http_version} %{http_code}", f"https://{HOST}{path}"]

    with subprocess.Popen(command, stdin=subprocess.PIPE) as curl:
        for piece in pieces():
            curl.stdin.write(piece)
            curl.stdin.flush()
            time.sleep(PAUSE)


async def upload_with_aioquic(address, path):
    from aioquic.asyncio import QuicConnectionProtocol, connect
    from aioquic.h3.connection import H3_ALPN, H3Connection
    from aioquic.h3.events import HeadersReceived
    from aioquic.quic.configuration import QuicConfiguration

    status = asyncio.get_running_loop().create_future()

    class Client(QuicConnectionProtocol):
        def __init__(self, quic, **options):
            super().__init__(quic, **options)
            self.http = H3Connection(quic)

        def quic_event_received(self, event):
            for answer in self.http.handle_event(event):
                if isinstance(answer, HeadersReceived):
                    status.set_result(dict(answer.headers)[b":status"].decode())

    settings = QuicConfiguration(alpn_protocols=H3_ALPN, server_name=HOST, verify_mode=ssl.CERT_NONE)
    headers = {":method": "POST", ":scheme": "https", ":authority": HOST, ":path": path, "content-length": str(SIZE)}
    first_stream = 0

    async with connect(address, 443, configuration=settings, create_protocol=Client) as client:
        client.http.send_headers(first_stream, [(name.encode(), value.encode()) for name, value in headers.items()])
        left = SIZE
        for piece in pieces():
            left -= len(piece)
            client.http.send_data(first_stream, piece, end_stream=left == 0)
            client.transmit()
            await asyncio.sleep(PAUSE)

        print("HTTP/3", await asyncio.wait_for(status, 30), end="")


if sys.argv[1] == "http3":
    asyncio.run(upload_with_aioquic(*sys.argv[2:]))
else:
    upload_with_curl(*sys.argv[1:])
