"""Certificates, node files and environments for the tests of this folder."""
import os
import re
import subprocess
from pathlib import Path
from unittest import mock

import case

QUOTA = case.limits_file("name: q, key: [user], algorithm: quota, quota: 100/month, durability: reserved")
ECDSA = "ec -pkeyopt ec_paramgen_curve:P-256"


def openssl(folder, arguments):
    subprocess.run(["openssl", *arguments.split()], cwd=folder, check=True, capture_output=True)


def certify(folder, name, key=ECDSA, usage=None, ca="ca", days=2):
    """Writes NAME.pem and NAME.key as docs/operate/security.md does, and the CA if it is new."""
    if not Path(folder, f"{ca}.pem").exists():
        openssl(folder, f"req -x509 -newkey {ECDSA} -nodes -days 2 -subj /CN={ca} -keyout {ca}.key -out {ca}.pem")
    extension = f"-addext extendedKeyUsage={usage}" if usage else ""
    openssl(folder, f"req -newkey {key} -nodes -subj /CN={name} {extension} -keyout {name}.key -out node.csr")
    openssl(folder, f"x509 -req -days {days} -in node.csr -copy_extensions copy -CA {ca}.pem -CAkey {ca}.key "
                    f"-CAcreateserial -out {name}.pem")


def edit(node, old, new):
    text = Path(node.file).read_text()
    assert old in text
    Path(node.file).write_text(text.replace(old, new))


def use_tls(node, **options):
    """Gives cluster.tls a certificate of its own, in the cluster's folder, where a test may change it."""
    certify(node.cluster.folder, node.name, **options)
    shared = re.search(r"tls: \{ca: .*?\}", Path(node.file).read_text())[0]
    edit(node, shared, f"tls: {{ca: ca.pem, certificate: {node.name}.pem, key: {node.name}.key}}")


def start_with(node, **environment):
    with mock.patch.dict(os.environ, environment):
        return node.start()
