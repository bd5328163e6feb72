"""No request that an API's end user can form gets an answer from forward auth that a gateway takes for an outage: a
5xx, a 401, a closed connection, or none in time. A region of three with small pools.

    python3 test_no_outage.py BUILD"""
import collections
import concurrent.futures
import pathlib
import random
import re
import tempfile
import unittest

from http_node import BUILD, Connection, cluster, request

SEED = 30
CLIENTS = 6
MEMORY = "memory: {counters: 4000, leases: 1000, log_blocks: 1000, reserved: 1000, global: 1000}"
API = "api: {attributes: {items: X-Items, day: X-Day}, max_delay: 50ms, hold_slots: true}\n"
FLOODED = {"quota": "quota: 100/month", "refuse": "rate: 100/d, on_full: refuse", "slots": "slots: 100, ttl: 1h",
           "log": "algorithm: sliding_log, rate: 100/d, on_full: refuse",
           "reserved": "quota: 100/month, durability: reserved", "strict": "quota: 100/month, scope: global"}
LIMITS = """rules:
  - {name: open, when: {path: /health}, action: allow}
  - {name: closed, when: {path: /closed}, action: deny}
  - {name: needs-key, when: {path: /quota}, action: require_limit}
limits:
  - {name: login, key: ip, when: {path: /login}, quota: 2/month}
  - {name: per-key, key: api_key, when: {path: [/shared, /spent]}, rate: 1M/s}
  - {name: shared, when: {path: /shared}, rate: 200/s, burst: 5}
  - {name: spent, when: {path: /spent}, quota: 300/month}
  - {name: priced, key: api_key, when: {path: /priced}, quota: 1000/month, cost: {from: items}, anchor_day: {from: day}}
  - {name: smooth, when: {path: /smooth}, algorithm: leaky_bucket, rate: 50/s, burst: 1000}
  - {name: strikes, key: ip, when: {path: /strikes}, rate: 1/h, count_denied: true,
     penalty: {within: 1h, steps: [{after: 2, do: block, for: 1h}]}}
""" + "".join(f"  - {{name: {name}, key: api_key, when: {{path: /{name}}}, {rule}}}\n"
              for name, rule in FLOODED.items())

ROUTES = [path.encode() for path in sorted(set(re.findall(r"(?<=[ \[])/[a-z]+", LIMITS)))]
PIECES = [b"/", b"\\", b"..", b".", b";", b"%2F", b"%5c", b"%2e", b"%25", b"%", b"%00", b"%0A", b"?", b"#", b"\xff",
          b"\x01", b"x" * 2000, b"http://h", b"*", *ROUTES]
METHODS = [b"GET", b"POST", b"HEAD", b"OPTIONS", b"CONNECT", b"PRI", b"brew", b"M" * 2000]
NAMES = [b"X-Api-Key", b"X_Api_Key", b"X-Items", b"X.Items", b"X-Day", b"X-Forwarded-For", b"X-Forwarded-Host",
         b"Origin", b"Authorization", b"X-Headroom-Status", b"Sec-Fetch-Site", b"Upgrade", b"Expect", b"TE"]
VALUES = [b"", b"0", b"1", b"31", b"32", b"-1", b"1.5", b"1e9", b"9007199254740991", b"9" * 40, b"x", b"\xff\xfe",
          b"\x7f", b"k" * 7000, b"cross-site", b"100-continue", b"Bearer x", b"1.2.3.4, ::1", b"[", b"," * 3000]


def odd_request(dice):
    """Its head's lines are ones that a proxy would pass on. It replaces an end user's X-Headroom-Token."""
    path = dice.choice(ROUTES) + b"".join(dice.choices(PIECES, k=dice.choice([0, 0, 0, 1, 2, 6])))
    headers = [(b"X-Api-Key", b"key-%d" % dice.randrange(10000))] * dice.choice([0, 1, 1, 1])
    headers += [(dice.choice(NAMES), dice.choice(VALUES)) for _ in range(dice.randrange(4))]
    door, method = dice.choice([b"/v1/auth", b"/v1/auth403"]), dice.choice(METHODS)
    if dice.random() < 0.5:
        return request(method, door + path, headers)
    return request("GET", door, [*headers, ("X-Forwarded-Uri", path), ("X-Forwarded-Method", method)])


def keyed(path, key, door="/v1/auth"):
    return request("GET", door + path, {"X-Api-Key": key, "X-Forwarded-For": "198.51.100.7"})


class NoOutage(unittest.TestCase):
    maxDiff = None

    def start(self, deadline=None):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.region = self.enterContext(cluster.Cluster(BUILD, folder, LIMITS, workers=2, deadline=deadline))
        for node in self.region.nodes:
            node.write(more=API)
            file = pathlib.Path(node.file)
            lines, count = re.subn("memory: .*", MEMORY, file.read_text())
            self.assertEqual(count, 1)
            file.write_text(lines)
        self.region.start()

    def ask(self, requests, client=0, together=8):
        """The responses, over one connection. A closed connection or a timeout raises."""
        node, responses = self.region.nodes[client % len(self.region.nodes)], []
        connection = Connection(node)
        try:
            for start in range(0, len(requests), together):
                batch = requests[start:start + together]
                connection.send(b"".join(batch))
                responses += [connection.read(has_body=not data.startswith(b"HEAD ")) for data in batch]
        finally:
            connection.close()
        for data, response in zip(requests, responses):
            is_403 = data.split(b" ")[1].startswith(b"/v1/auth403")
            self.assertIn(response.status, (200, 403) if is_403 else (200, 400, 403, 429), (data[:300], response))
        return responses

    def ask_at_once(self, make, count):
        """Each client sends `count` requests of make(dice)."""
        def run(client):
            dice = random.Random(SEED * CLIENTS + client)
            return self.ask([make(dice) for _ in range(count)], client)

        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            return [response for responses in pool.map(run, range(CLIENTS)) for response in responses]

    def fill(self, path):
        """Makes up keys until nearly all new ones are denied for lack of room."""
        for turn in range(40):
            responses = self.ask([keyed(path, f"{turn}-{i}") for i in range(200)], turn, together=25)
            full = [one for one in responses if one.status == 429 and one.json().get("reason") == "full"]
            if len(full) > 150:
                self.assertEqual({one.headers["Retry-After"] for one in full}, {"5"})
                return
        self.fail(f"{path} has not filled a pool")

    def test_odd_requests_before_and_after_every_pool_is_full(self):
        self.start(deadline=cluster.COUNTING_DEADLINE)
        statuses = collections.Counter(one.status for one in self.ask_at_once(odd_request, 400))
        self.assertEqual(set(statuses), {200, 400, 403, 429}, statuses)
        known = [keyed("/login", "known")]
        for name in FLOODED:
            known += [keyed("/" + name, f"known-{i}") for i in range(12)]
        self.assertEqual({one.status for one in self.ask(known)}, {200})
        for name in ("slots", "log", "reserved", "strict", "refuse", "quota"):
            self.fill("/" + name)
        self.assertEqual([(data, one.body) for data, one in zip(known, self.ask(known)) if one.status != 200], [])
        self.assertEqual(self.ask([keyed("/login", "made-up")])[0].json()["decided_by"], "login")
        self.ask_at_once(odd_request, 400)

    def test_exhausted_shared_caps(self):
        self.start()
        for path in ("/spent", "/shared"):
            responses = self.ask_at_once(lambda dice, path=path: keyed(path, dice.randrange(100)), 800)
            self.assertEqual({one.status for one in responses}, {200, 429})
            denials = [one for one in responses if one.status == 429]
            self.assertEqual({one.json()["decided_by"] for one in denials}, {path[1:]})
            self.assertTrue(all(one.headers["Retry-After"] for one in denials))


if __name__ == "__main__":
    unittest.main()
