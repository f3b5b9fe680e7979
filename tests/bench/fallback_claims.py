"""Tests what etc/docs/fallback.md says, on three servers with the page's configuration.

Requests go to n1, over IPv6 if it has that.
"""

import itertools
import os
import time
from concurrent.futures import ThreadPoolExecutor

import services
from application import Received
from clients import Answer, Home
from sites import Trouble
from website import Fault, Website

# Long enough for a web server to start, and for Caddy to notice a change.
RECOVERY = 5


class Claims:
    def __init__(self, site: Website, home: Home) -> None:
        self.site, self.home, self.numbers = site, home, itertools.count()
        # Larger than nginx's buffer in memory.
        self.body = site.folder / "body"
        self.body.write_text(os.urandom(100_000).hex())

    def check_all(self) -> list[str]:
        """Returns the problems."""
        problems = []
        for claim in (
            self.only_the_health_page_shows_the_fault,
            self.a_healthy_application_gets_its_own_requests,
            self.no_get_fails_while_the_application_stops_and_starts,
            self.a_post_arrives_once_and_whole_with_its_headers,
            self.the_third_server_answers_if_the_second_is_dead,
            self.the_third_application_answers_a_get_if_two_are_down,
            self.a_crash_repeats_a_get_but_no_post,
            self.an_error_of_the_application_is_passed_on,
            self.requests_do_not_loop,
            self.a_client_needs_the_key,
            self.a_server_needs_the_key,
        ):
            try:
                claim()
            except Trouble as trouble:
                problems.append(f"{self.site.label}: {claim.__name__}: {trouble}")
            for i in self.site.servers:
                self.site.repair(i)
            time.sleep(RECOVERY)
        return problems

    def only_the_health_page_shows_the_fault(self) -> None:
        expect(self.site.is_published(1), True)
        self.stop_applications(1)
        expect([self.get("/").status, self.get("/health").status], [200, 502])
        expect(self.home.curl("--connect-to", f"::{self.site.addresses[0]}:", f"https://{self.site.name}/").status, 200)
        time.sleep(25)
        expect(self.get("/health").status, 502)
        expect([self.site.is_published(i) for i in self.site.servers], [False, True, True])

    def a_healthy_application_gets_its_own_requests(self) -> None:
        expect({self.get("/").text for _ in range(6)}, {"n1"})

    def no_get_fails_while_the_application_stops_and_starts(self) -> None:
        with ThreadPoolExecutor(8) as pool:
            futures = []
            for i in range(180):
                futures.append(pool.submit(self.get, "/"))
                if i % 60 == 10:
                    self.stop_applications(1)
                elif i % 60 == 40:
                    self.site.start(1)
                time.sleep(0.1)
        expect({future.result().status for future in futures}, {200})

    def a_post_arrives_once_and_whole_with_its_headers(self) -> None:
        self.stop_applications(1)
        self.let_caddy_notice(2)
        homes, place = self.home.internet.homes, self.home.place
        visitor = homes.address6(place) if self.site.setup.ipv6 else homes.address(place)
        for _ in range(4):
            status, received = self.post("/form")
            expect((status, [one.body == self.body.read_text() for one in received]), (200, [True]))
            expect([received[0].host, received[0].forwarded_proto], [self.site.name, "https"])
            expect(received[0].forwarded_for.split(",")[0], visitor)

    def the_third_server_answers_if_the_second_is_dead(self) -> None:
        self.stop_applications(1)
        # A connection to n2 that stayed open would hang.
        expect({self.get("/").status for _ in range(2)}, {200})
        self.site.fail(2, Fault.DEATH)
        expect({self.get("/").text for _ in range(3)}, {"n3"})
        expect({self.post("/form")[0] for _ in range(3)}, {200})

    def the_third_application_answers_a_get_if_two_are_down(self) -> None:
        self.stop_applications(1, 2)
        with ThreadPoolExecutor(4) as pool:
            expect({answer.text for answer in pool.map(self.get, ["/"] * 12)}, {"n3"})

    def a_crash_repeats_a_get_but_no_post(self) -> None:
        status, received = self.post("/crash")
        expect((status in (0, 502), len(received)), (True, 1))
        expect(self.get("/crash").status, 200)

    def an_error_of_the_application_is_passed_on(self) -> None:
        expect([self.get("/error").status, self.post("/error")[0]], [500, 500])

    def requests_do_not_loop(self) -> None:
        self.stop_applications(1)
        expect(self.get_as_peer(*self.credentials("fallback")).status in (0, 502), True)
        self.stop_applications(2, 3)
        # Caddy answers without reading the body. Over HTTP/2, curl 7.88 then sometimes reports a stream error instead.
        expect({self.get("/").status, self.get("/form", "--http1.1", "--data", "short").status} - {502, 503}, set())

    def a_client_needs_the_key(self) -> None:
        self.site.make_key("other-client")
        expect(self.get_as_peer(*self.credentials("fallback")).status, 200)
        answers = [
            self.get_as_peer(),
            self.get_as_peer(*self.credentials("other-client")),
            self.get("/", "-H", "Host: fallback.internal", port=8443),
            *(self.home.curl(f"http://{self.site.host(1)}:{port}/") for port in (8081, 8443)),
        ]
        expect([answer for answer in answers if answer.status == 200], [])

    def a_server_needs_the_key(self) -> None:
        """n2 and n3 get another key, and accept any client. Only n1's own verification can stop the request."""
        for i in (2, 3):
            folder = self.site.make_key(f"other-server-{i}")
            server = f"ssl_certificate {folder}/cert.pem; ssl_certificate_key {folder}/key.pem; return 200;"
            self.site.fail(i, Fault.WEB_SERVER)
            listen = f"{self.site.host(i)}:8443 ssl"
            self.site.spawn("web", i, services.nginx(services.find("nginx"), folder, listen, server))
        time.sleep(RECOVERY)
        expect(self.get_as_peer(server=2).status, 200)
        self.stop_applications(1)
        expect({self.get("/").status} - {502, 503}, set())

    def let_caddy_notice(self, seconds: float) -> None:
        """Caddy loses the body when a connection fails, so a POST needs its health check to have run."""
        if self.site.setup.recipe == "caddy":
            time.sleep(seconds)

    def stop_applications(self, *servers: int) -> None:
        for i in servers:
            self.site.fail(i, Fault.APPLICATION)

    def get(self, path: str, *words: str, port: int = 443) -> Answer:
        target = f"::{self.site.host(1)}:{port}"
        return self.home.curl("--connect-to", target, f"https://{self.site.name}{path}", *words)

    def post(self, page: str) -> tuple[int, list[Received]]:
        """Returns the status, and the copies of the request that reached any application."""
        path = f"{page}?{next(self.numbers)}"
        status = self.get(path, "-H", "Record: yes", "--data-binary", f"@{self.body}").status
        # The application logs a request after its answer.
        time.sleep(1)
        return status, [one for one in self.site.received() if one.path == path]

    def get_as_peer(self, *words: str, server: int = 1) -> Answer:
        target = f"::{self.site.host(server)}:"
        return self.home.curl("--insecure", "--connect-to", target, "https://fallback.internal:8443/", *words)

    def credentials(self, name: str) -> list[str]:
        return ["--cert", f"{self.site.folder}/{name}/cert.pem", "--key", f"{self.site.folder}/{name}/key.pem"]


def expect(found: object, wanted: object) -> None:
    if found != wanted:
        raise Trouble(f"expected {wanted}, found {found}")
