"""Regions of real nodes whose gossip passes a proxy, which delays it and can stop it from one region to another."""
import cluster  # noqa: F401  (it puts tests/lib/py on the path)
import gossip_proxy
import regions
import scrape


def address(node):
    return f"tcp://{node.host}:{node.gossip_port + gossip_proxy.PORT_OFFSET}"


class World(regions.World):
    def __init__(self, build, folder, limits, names, delay_s=0.02, **options):
        super().__init__(build, folder, limits, names, **{"size": 1, **options})
        self.all = [node for region in self.regions.values() for node in region.nodes]
        ends = [gossip_proxy.End(node.region, node.host, node.gossip_port) for node in self.all]
        self.proxy = gossip_proxy.Proxy(ends, delay_s)

    def write(self, node, weights=None):
        seeds = [address(other) for region in self.regions.values() for other in region.nodes]
        super().write(node, weights, join=seeds, advertise={"gossip": address(node)})

    def __enter__(self):
        self.proxy.__enter__()
        return self

    def __exit__(self, kind, value, trace):
        try:
            super().__exit__(kind, value, trace)
        finally:
            self.proxy.__exit__()

    def cut(self, *pairs):
        """Pairs such as "eu us", in the place of the earlier ones. The connections that eu dials to us are stuck, as
        behind a firewall that drops their packets. Those that us dials go on."""
        for pair, is_dead in self.proxy.is_dead.items():
            is_dead.value = " ".join(pair) in pairs

    def metrics(self, name):
        return scrape.Samples(self.nodes(name))
