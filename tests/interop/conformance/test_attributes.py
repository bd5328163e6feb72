"""Forward auth and each middleware derive the same attributes from a request.

    python3 test_attributes.py BUILD [--only NAME]... [UNITTEST_ARGUMENT...]"""
import contextlib
import itertools
import random
import re
import unittest

import servers
import suite

GROUPS = {f"{file} {group['name']}": group for file in ("paths", "addresses", "sources", "random")
          for group in suite.load(f"{file}.json")}


def remaining(response):
    found = re.findall(r'"(\w+)";r=(\d+)', response.headers.get("ratelimit", ""))
    return {name: int(left) for name, left in found}


def is_refused_by_the_server(response):
    """Its HTTP parser or its router has answered before the middleware could."""
    return response.status == 400 and response.problem is None


def random_request(group, dice):
    def text(part):
        pieces = dice.choices(part["pieces"], k=dice.randint(1, part["most"]))
        return part.get("start", "") + part.get("between", "").join(pieces)
    return {"target": text(group["target"]),
            "headers": [(part["name"], text(part)) for part in group["headers"]
                        for _ in range(dice.randint(0, part["lines"]))]}


class Attributes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.sites = servers.Sites(cls.enterClassContext(contextlib.ExitStack()), "attributes.yaml", GROUPS.values())

    def run_cases(self, group):
        site, chosen = self.sites.of(group)
        for server in chosen:
            for case in group["cases"]:
                with self.subTest(server.name, case=case):
                    servers.skip_if_left_out(self, server, case)
                    if not server.can_send(case):
                        self.skipTest("this server cannot get such a request")
                    self.run_case(site.node, server, case)

    def run_case(self, node, server, case):
        values = {name: suite.expand(text).decode() for name, text in case.get("gives", {}).items() if text}
        if "refused" in case:
            values["ip"] = "127.0.0.1"

        def used():
            return {name: suite.used(node, name, {name: value}) for name, value in values.items()}

        before, response = used(), server.send(case)
        if case.get("malformed") and is_refused_by_the_server(response):
            return
        if "refused" in case:
            self.assertEqual(used(), before)
            self.assertEqual((response.status, remaining(response)), (400, {}), response)
            self.assertIn(case["refused"], response.problem["detail"])
            self.assertNotRegex(str(response.problem), "first|second", "a value may be a secret")
            return
        self.assertEqual(used(), {name: count + 1 for name, count in before.items()}, response)
        self.assertEqual(remaining(response).keys() & case["gives"].keys(), values.keys(), response)

    def run_random(self, group):
        site, _ = self.sites.of(group)
        for server in site.middleware:
            if server.name != "grpc":
                with self.subTest(server.name):
                    dice = random.Random(1)
                    requests = filter(server.can_send, (random_request(group, dice) for _ in itertools.count()))
                    compared = sum(self.compare(site.reference, server, request)
                                   for request in itertools.islice(requests, group["requests"]))
                    self.assertGreater(compared, group["requests"] / 2)

    def compare(self, reference, server, request):
        """The server charges the counters that forward auth has just charged. False: its middleware was not asked."""
        theirs, ours = reference.send(request), server.send(request)
        if is_refused_by_the_server(ours):
            return False
        self.assertEqual((ours.problem, remaining(ours)),
                         (theirs.problem, {name: left - 1 for name, left in remaining(theirs).items()}), request)
        return True


for title, one in GROUPS.items():
    run = Attributes.run_cases if "cases" in one else Attributes.run_random
    suite.add_test(Attributes, title, lambda self, run=run, one=one: run(self, one))

if __name__ == "__main__":
    suite.main()
