"""Native domains on three nodes: each limit's hits, and that an end user cannot cause a gRPC error."""
import collections
import contextlib
import itertools
import pathlib
import random
import re
import struct
import unittest

from envoy_nodes import build_folder, connect, descriptor, request, running, until
import cluster
import grpc_wire as wire
import scrape

BUILD = build_folder()
SEED = 30
LIMITS = """attributes: {ip: {type: ip}}
rules: [{name: closed, when: {path: /closed}, action: deny}]
limits:
  - {name: requests, key: [user], rate: 100/30d, algorithm: token_bucket}
  - {name: tokens, key: [token_key], quota: 1000/year}
  - {name: by-model, quota: 1000/year, when: {model: large}}
  - {name: hot, quota: 1000000000/year, when: {shared: hot}}
  - {name: plain, rate: 9000/300d, when: {group: plain}}
  - {name: items, key: [api_key], rate: 50/h, cost: {from: [items, size]}, when: {path: /items}}
  - {name: billed, key: [api_key], quota: 50/month, anchor_day: {from: day}, when: {path: /billed}}
  - {name: smooth, key: [api_key], algorithm: leaky_bucket, rate: 10/h, burst: 20, when: {path: /smooth}}
  - {name: slots, key: [ip], slots: 3, when: {path: /slots}}
  - {name: strict, key: [api_key], quota: 5/day, scope: global, when: {path: /strict}}
  - {name: logged, key: [api_key], algorithm: sliding_log, rate: 9/h, count_denied: true, when: {path: /logged},
     penalty: {within: 1h, on_status: [401], steps: [{after: 3, do: block, for: 1h}]}}
  - {name: yearly, key: [api_key], quota: 9/year, when: {path: /yearly}}
  - {name: files, key: [reader], quota: 9/year, when: {path: "/files/*"}}
  - {name: bought, key: [buyer], quota: 2/year, amount: {from: limit, max: 50}}
  - {name: team, key: [team], rate: 2/300d, amount: {from: team.limit}}
"""
FOLDER = """domain: folder
descriptors:
  - {key: api_key, rate_limit: {unit: day, requests_per_unit: 3, durability: reserved}}
  - {key: token_key, rate_limit: {unit: day, requests_per_unit: 3, scope: global}}
  - {key: ":path", value: "/i*", rate_limit: {unit: day, requests_per_unit: 300}}
"""
PATHS = [b"/items", b"/billed", b"/smooth", b"/slots", b"/strict", b"/logged", b"/yearly", b"/closed", b"*",
         b"/a/%2e%2e%2f", b"/login;%2Fx", b"/a%0A"]
VALUES = [b"", b" ", b"0", b"1", b"7", b"-1", b"1.5", b"1e9", b"32", b"9" * 16, b"9" * 400, b"x", b"\xff\xfe", b"a\0b",
          b"%", b"charge", "é".encode() * 700, b"k" * 60000]
HITS = [0, 1, 99, 200, 401, 999, 1000, 10**9, 2**53, 2**64 - 1]


def shrink_pools(doors):
    for file in (pathlib.Path(node.file) for node in doors.nodes):
        text = file.read_text(encoding="utf-8")
        assert "counters: 20k" in text
        file.write_text(text.replace("counters: 20k", "counters: 2k, replies: 1000"), encoding="utf-8")


def fill_pools(doors, key, **attributes):
    """Checks new keys of one quota until they have no room, and returns the attributes of those that had. A refusal
    alone does not tell: nodes go on dropping standby copies, until the quota has about 90 % of their pools."""
    def are_full():
        batch = [{key: next(keys), **attributes} for _ in range(500)]
        answers = client.ask_all([("check", {"attributes": one}) for one in batch])
        more = [one for one, answer in zip(batch, answers) if isinstance(answer, dict)]
        admitted.extend(more)
        return not more and len(admitted) > 0.85 * 2000 * len(doors.nodes)

    keys, admitted = itertools.count(1000), []
    with contextlib.closing(doors.nodes[0].client()) as client:
        until("no new key finds room", are_full)
    return admitted


def end_user_request(dice):
    """What a recipe sends before or after a response, if it also passes on some more headers."""
    def value():
        return dice.choice(VALUES) if dice.random() < 0.5 else dice.randbytes(dice.randrange(12))

    def one(*entries, **options):
        return {"entries": [{"key": key, "value": text} for key, text in entries], **options}

    key = value()
    entries = [("remote_address", f"10.1.{dice.randrange(4)}.1"), (":authority", value()), (":method", value()),
               (":path", dice.choice(PATHS) if dice.random() < 0.9 else b"/" + value()), ("api_key", key)]
    optional = ["items", "size", "day", *[f"more{i}" for i in range(30 * (dice.random() < 0.02))]]
    entries += [(name, value()[:2000]) for name in optional if dice.random() < 0.9]
    descriptors = dice.choice([
        [one(entry) for entry in entries],
        [one(*entries), one(("token_key", key), hitsAddend=dice.choice(HITS))],
        [one(("headroom", "charge"), ("token_key", key), hitsAddend=dice.choice(HITS)),
         one(("headroom", "report"), *entries, hitsAddend=dice.choice(HITS)), one(("headroom_leases", value()))]])
    return {"domain": dice.choice(["native", "native", "folder"]), "descriptors": descriptors}


class Case(unittest.TestCase):
    prepare = None

    @classmethod
    def setUpClass(cls):
        cls.doors = cls.enterClassContext(running(BUILD, {"folder.yaml": FOLDER}, prepare=cls.prepare, limits=LIMITS,
                                                  size=3, workers=2, envoy="native_domains: [native]",
                                                  deadline=cluster.COUNTING_DEADLINE))
        stack = cls.enterClassContext(contextlib.ExitStack())
        cls.connections = [stack.enter_context(connect(node)) for node in cls.doors.nodes]


class Hits(Case):
    def send(self, turn, *descriptors, **headers):
        return self.connections[turn % 3].should_rate_limit(request("native", *descriptors), **headers)["overallCode"]

    def spent(self, **attributes):
        rows = self.doors.nodes[0].ask("check", attributes=attributes, cost=0, peek=True)["limits"]
        return {row["name"]: row["limit"] - row["remaining"] for row in rows}

    def test_a_limit_takes_the_hits_of_the_descriptor_that_gave_its_key(self):
        for i in range(24):  # so that the counters have the same and different owners
            user, tokens = f"user={i}", f"token_key={i}"
            self.send(i, user, descriptor(tokens, hitsAddend=0), "group=plain")
            self.send(i, descriptor(user, hitsAddend=3), descriptor(tokens, hitsAddend=70))
            self.send(i, user, descriptor("headroom=charge", tokens, hitsAddend=600), "group=plain")
            self.send(i, user, descriptor(tokens, hitsAddend=20, isNegativeHits=True), "group=plain")
            self.assertEqual(self.spent(user=i, token_key=i, group="plain"),
                             {"requests": 4, "tokens": 650, "plain": i + 1})

    def test_a_limit_without_a_key_takes_the_hits_of_its_condition(self):
        self.send(0, "user=ann", descriptor("model=large", hitsAddend=5))
        self.send(1, descriptor("headroom=charge", "model=large", hitsAddend=50))
        self.send(2, descriptor("headroom=charge", "model=large", "user=ann"))
        self.assertEqual(self.spent(user="ann", model="large"), {"requests": 1, "by-model": 55})

    def test_a_descriptors_limit_feeds_an_amount(self):
        def status(*descriptors):
            answer = self.connections[0].should_rate_limit(request("native", *descriptors))
            first = answer["statuses"][0]
            limit = first.get("currentLimit", {}).get("requestsPerUnit")
            return answer["overallCode"], limit, first.get("limitRemaining")

        def buyer(requests, unit="YEAR"):
            return descriptor("buyer=ann", limit={"requestsPerUnit": requests, "unit": unit})

        team = descriptor("kind=a", "team=red", limit={"requestsPerUnit": 7, "unit": "DAY", "unitMultiplier": 300})
        self.assertEqual([status("buyer=ann"), status(buyer(10)), status(buyer(500)), status(buyer(30), team)],
                         [("OK", 2, 1), ("OK", 10, 8), ("OK", 50, 47), ("OK", 7, 6)])
        self.assertEqual([status(buyer(*limit))[0] for limit in ([4], [0], [30, "HOUR"])], ["OVER_LIMIT"] * 3)
        self.assertEqual(status(buyer(30)), ("OK", 30, 25))

    def test_dot_segments_do_not_lead_out_of_a_limit(self):
        for path, code in ("/files/../x", "OVER_LIMIT"), ("/x/../files/a", "OK"), ("/x/../y", "OK"):
            self.assertEqual(self.send(0, descriptor("reader=ann", f":path={path}")), code, path)
        self.assertEqual(self.spent(reader="ann", path="/files/a"), {"files": 1})

    def test_two_answers_of_600_are_served_by_1000(self):
        served = 0
        for i in range(20):
            if self.send(i, descriptor("token_key=bob", hitsAddend=0)) == "OK":
                served += 1
                self.send(i, descriptor("headroom=charge", "token_key=bob", hitsAddend=600))
        self.assertEqual(served, 2)

    def test_a_hot_counter_takes_each_cost(self):
        owner = self.doors.nodes[0].ask("check", attributes={"shared": "hot"}, cost=0)["node"]
        turn, holder = next((i, node) for i, node in enumerate(self.doors.nodes) if node.name != owner)
        client, units = self.enterContext(contextlib.closing(holder.client())), []

        def holds_a_block():
            units.extend(len(client.ask_all([("check", {"attributes": {"shared": "hot"}})] * 100)) for _ in range(30))
            return re.search(r"\nheadroom_hot_blocks [1-9]", scrape.text(holder))

        for other, hits in (("group=none", 7), ("group=none", 0), ("headroom=charge", 600)):
            until("the counter is hot", holds_a_block)
            self.assertEqual(self.send(turn, other, descriptor("shared=hot", hitsAddend=hits)), "OK")
            units.append(hits)
        self.assertEqual(self.spent(shared="hot"), {"hot": sum(units)})

    def test_tries_with_one_id_are_charged_once(self):
        for name, identifier, times in (("cy", "1", 1), ("di", "%UNIQUE_ID%", 3)):
            for turn in range(3):
                self.send(turn, f"user={name}", **{"headroom-id": identifier})
                self.send(turn, descriptor("headroom=charge", f"token_key={name}", hitsAddend=7),
                          **{"headroom-id": identifier})
            self.assertEqual(self.spent(user=name, token_key=name), {"requests": times, "tokens": 7 * times})

    def test_a_try_that_is_already_cancelled_is_not_charged(self):
        connection = self.connections[0]
        for name, headers, spent in (("ed", {"headroom-id": "cancelled"}, 1), ("flo", {}, 2)):
            stream, message = connection.new_stream(), wire.encode_request(request("native", f"user={name}"))
            headers |= connection.headers
            connection.send(wire.header_frames(stream, wire.call_headers(wire.SHOULD_RATE_LIMIT, **headers)) +
                            wire.data_frames(stream, wire.prefixed(message)) +
                            wire.frame(wire.RST_STREAM, 0, stream, struct.pack(">I", wire.CANCEL)))
            self.send(0, f"user={name}")
            self.assertEqual(self.spent(user=name), {"requests": spent})


class NoOutage(Case):
    prepare = staticmethod(shrink_pools)

    def test_no_request_of_an_end_user_gets_an_error(self):
        dice, seen = random.Random(SEED), collections.Counter()
        for i in range(3000):
            if i == 100:
                admitted = fill_pools(self.doors, "api_key", path="/yearly")
            message = end_user_request(dice)
            response = self.connections[i % 3].should_rate_limit(message, **{"headroom-id": f"id-{i}"})
            self.assertIsInstance(response, dict, f"request {i} of seed {SEED}: {str(message)[:2000]}")
            seen[response["overallCode"], "rawBody" in response, "responseHeadersToAdd" in response] += 1
        self.assertEqual(set(seen), {("OK", False, False), ("OVER_LIMIT", False, False), ("OVER_LIMIT", True, False),
                                     ("OVER_LIMIT", False, True)}, seen)
        with contextlib.closing(self.doors.nodes[0].client()) as client:
            looks = client.ask_all([("check", {"attributes": one, "cost": 0, "peek": True}) for one in admitted])
        self.assertEqual({look["limits"][0]["remaining"] for look in looks}, {8})

    def test_a_full_pool_of_ids_denies_nobody(self):
        for i in range(2500):
            message = request("native", "group=plain")
            response = self.connections[i % 3].should_rate_limit(message, **{"headroom-id": f"n{i}"})
            self.assertEqual(response["overallCode"], "OK", i)


class FullOfTokens(Case):
    prepare = staticmethod(shrink_pools)

    def test_a_key_that_cannot_be_charged_is_not_served_without_end(self):
        known = f"token_key={fill_pools(self.doors, 'token_key')[0]['token_key']}"
        for i in range(24):
            connection, new = self.connections[i % 3], f"token_key=new-{i}"
            others = [f"user={i}"] * (i % 2)
            served = 0
            for _ in range(3):
                if connection.should_rate_limit(request("native", *others, descriptor(new, hitsAddend=0)))[
                        "overallCode"] == "OK":
                    served += 1
                    connection.should_rate_limit(request("native", descriptor("headroom=charge", new, hitsAddend=600)))
            self.assertLessEqual(served, 2, i)
            response = connection.should_rate_limit(request("native", *others, descriptor(known, hitsAddend=0)))
            self.assertEqual(response["overallCode"], "OK")


if __name__ == "__main__":
    unittest.main()
