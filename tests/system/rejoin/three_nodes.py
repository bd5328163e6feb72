"""A region of three nodes from `headroom init`."""
import shutil
import ssl

import made_cluster
import rpc

NAMES = ("eu-1", "eu-2", "eu-3")


class Case(made_cluster.Case):
    def init(self, hosts: str = "") -> None:
        self.prints("init", "prod", f"eu={hosts or self.hosts(1, 2, 3)}", "--data", "data")
        shutil.copytree(self.path("prod/nodes"), self.folder, dirs_exist_ok=True)
        self.context = ssl.create_default_context(cafile=self.path("prod/clients/eu/check/ca.pem"))

    def connect(self, number: int, role: str = "check") -> rpc.Client:
        client = rpc.Client(made_cluster.PORT, host=f"{self.network}.{number}", context=self.context,
                            token=self.read(f"prod/clients/eu/{role}/token").strip())
        self.addCleanup(client.close)
        return client

    def problems(self, name: str) -> dict[str, str]:
        status = self.status(name)
        if not status:
            return {"no answer": ""}
        return {one["kind"]: f"{one['what']} {one['advice']}" for one in status["problems"]}

    def until_told(self, name: str, kind: str, text: str) -> str:
        return self.until(lambda: self.problems(name), lambda problems: text in problems.get(kind, ""))[kind]

    def until_healthy(self, *names: str) -> None:
        for name in names:
            self.until(lambda name=name: self.problems(name), lambda problems: not problems)

    def stop(self, name: str) -> None:
        self.processes[name].terminate()
        self.assertEqual(self.processes[name].wait(60), 0)
