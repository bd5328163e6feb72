"""Runs the pods of a rendered chart in containers.py. Commands, environment, users, volumes, modes, probes and DNS
names all come from the manifests."""
import base64
import itertools
import os
import shutil

import containers

versions = itertools.count()


def project(folder, files, mode, group):
    """Writes a ConfigMap's or Secret's volume as the kubelet does: a new folder, and a swap of the link ..data."""
    version = folder / f"..{next(versions)}"
    version.mkdir(parents=True)
    for name, content in files.items():
        (version / name).write_bytes(content)
        os.chown(version / name, 0, group)
        (version / name).chmod(mode)
    old = (folder / "..data").resolve()
    (folder / "..data_tmp").symlink_to(version.name)
    (folder / "..data_tmp").replace(folder / "..data")
    for name in files:
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    if old.name != "..data":
        shutil.rmtree(old)


def secret(name, files):
    return {("Secret", name): {"data": {key: base64.b64encode(content) for key, content in files.items()}}}


class Pod(containers.Container):
    def __init__(self, release, name, template):
        super().__init__(release.image, name, release.ip_version)
        self.release, self.template = release, template
        self.tls, self.admin_token = release.tls, release.token
        self.spec = template["spec"]["containers"][0]
        self.folder = release.image.root.parent / self.namespace
        self.projected = {}
        context = template["spec"]["securityContext"]
        self.user = context["runAsUser"], context["runAsGroup"], context["fsGroup"]

    def sync_volumes(self):
        for volume in self.template["spec"]["volumes"]:
            if "configMap" in volume:
                source = volume["configMap"]
                data = self.release.objects["ConfigMap", source["name"]]["data"]
                files = {key: text.encode() for key, text in data.items()}
            elif "secret" in volume:
                source = volume["secret"]
                data = self.release.objects["Secret", source["secretName"]]["data"]
                items = source.get("items") or [{"key": key, "path": key} for key in data]
                files = {item["path"]: base64.b64decode(data[item["key"]]) for item in items}
            else:
                continue
            if files != self.projected.get(volume["name"]):
                project(self.folder / volume["name"], files, source.get("defaultMode", 0o644), self.user[2])
                self.projected[volume["name"]] = files

    def source_of(self, volume):
        """A claim outlives its pod; an emptyDir does not."""
        if volume in self.projected:
            return self.folder / volume
        is_empty_dir = any(one["name"] == volume for one in self.template["spec"]["volumes"])
        folder = self.folder / volume if is_empty_dir else self.folder.parent / f"{volume}-{self.name}"
        folder.mkdir(exist_ok=True)
        os.chown(folder, 0, self.user[2])
        folder.chmod(0o2775)
        return folder

    def run(self):
        fields = {"metadata.name": self.name, "status.podIP": self.host, "spec.nodeName": f"{self.namespace}.internal"}
        environment = {one["name"]: one["value"] if "value" in one else
                       fields[one["valueFrom"]["fieldRef"]["fieldPath"]] for one in self.spec["env"]}
        self.sync_volumes()
        mounts = [(self.source_of(mount["name"]), mount["mountPath"], mount.get("readOnly"))
                  for mount in self.spec["volumeMounts"]]
        return self.start(self.spec["command"], environment, mounts, self.user)

    def passes(self, probe):
        request = self.spec[probe]["httpGet"]
        port = next(one["containerPort"] for one in self.spec["ports"] if one["name"] == request["port"])
        return self.get(port, request["path"], request["scheme"] == "HTTPS") == 200

    def is_ready(self):
        return self.passes("readinessProbe")


class Release:
    tls = token = None  # for asking its pods

    def __init__(self, helm, image, name, values):
        self.helm, self.image, self.name = helm, image, name
        self.values, self.objects, self.pods = {}, {}, {}
        self.ip_version = 6 if values.get("ipv6") else 4
        self.upgrade(values)

    def upgrade(self, values):
        """An installed Secret stays, as with the chart's lookup."""
        self.values |= values
        secrets = {key: item for key, item in self.objects.items() if key[0] == "Secret"}
        self.objects = self.helm.render(self.name, self.values) | secrets
        self.sync_volumes()

    def sync_volumes(self):
        for pod in self.running():
            pod.sync_volumes()

    def find(self, kind):
        return [item for (one, _), item in self.objects.items() if one == kind]

    def template(self):
        return self.find("StatefulSet")[0]["spec"]["template"]

    def create(self, *ordinals):
        for ordinal in ordinals:
            name = f"{self.find('StatefulSet')[0]['metadata']['name']}-{ordinal}"
            self.pods[ordinal] = Pod(self, name, self.template()).run()

    def running(self):
        return [pod for pod in self.pods.values() if pod.process is not None]

    def records(self):
        """(name, address) of the headless Services."""
        labels = self.template()["metadata"]["labels"].items()
        return [(f"{service['metadata']['name']}.{service['metadata']['namespace']}.svc", pod.host)
                for service in self.find("Service") for pod in self.running()
                if service["spec"].get("clusterIP") == "None" and service["spec"]["selector"].items() <= labels
                and (service["spec"].get("publishNotReadyAddresses") or pod.is_ready())]

    def check(self):
        """Runs the Job that precedes an upgrade. Returns its exit status and log."""
        job = self.find("Job")[0]
        pod = Pod(self, f"{job['metadata']['name']}-x7k2p", job["spec"]["template"]).run()
        return pod.wait(), pod.read_log()

    def kill(self):
        for pod in self.pods.values():
            pod.kill()
