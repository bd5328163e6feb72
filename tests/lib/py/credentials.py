"""The CA, certificates and tokens that all nodes of one test process share.

They have the keys, extensions and names that `headroom init` gives them (region/shipped compares the two). But they are
valid for a century, because tests set the nodes' clocks."""
import functools
import hashlib
import pathlib
import secrets
import ssl
import subprocess
import tempfile
import threading

TOKEN_NAMES = {"admin": "operator", "read": "monitoring", "check": "applications"}
TOKENS = {role: f"hr_{role}_{secrets.token_hex(16)}" for role in TOKEN_NAMES}

_DIRECTORY = tempfile.TemporaryDirectory(prefix="headroom-credentials-")  # removed when the process ends
_FOLDER = pathlib.Path(_DIRECTORY.name)
_LOCK = threading.RLock()
_OPENSSL_SETTINGS = """
[ca]
default_ca = signing
[signing]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
default_startdate = 20000101000000Z
default_enddate = 21000101000000Z
copy_extensions = copy
policy = subject
[subject]
commonName = supplied
[authority]
basicConstraints = critical,CA:TRUE,pathlen:0
keyUsage = critical,keyCertSign,cRLSign
[node]
basicConstraints = critical,CA:FALSE
keyUsage = critical,digitalSignature
extendedKeyUsage = serverAuth,clientAuth
"""

TOKENS_FILE = str(_FOLDER / "tokens")
pathlib.Path(TOKENS_FILE).write_text("".join(
    f"{role} {TOKEN_NAMES[role]} {hashlib.sha256(token.encode()).hexdigest()}\n" for role, token in TOKENS.items()))
(_FOLDER / "openssl.cnf").write_text(_OPENSSL_SETTINGS)
(_FOLDER / "index").touch()


def _certify(name, request_options, signing_options):
    request = f"req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -keyout {name}.key -out request"
    signing = f"ca -config openssl.cnf -batch -notext -keyfile ca.key -in request -out {name}.pem"
    with _LOCK:
        if not (_FOLDER / f"{name}.pem").exists():
            for command in f"{request} {request_options}", f"{signing} {signing_options}":
                subprocess.run(["openssl", *command.split()], cwd=_FOLDER, check=True, capture_output=True)
    return str(_FOLDER / f"{name}.pem"), str(_FOLDER / f"{name}.key")


def ca():
    """The path of the CA's certificate."""
    return _certify("ca", "", "-selfsign -extensions authority")[0]


def identity(host):
    """The keys `certificate` and `key` of a node file, for the nodes at this IP address."""
    ca()
    names = f"IP:{host},DNS:localhost,IP:127.0.0.1,IP:::1,DNS:headroom.internal"
    certificate, key = _certify(host, f"-addext subjectAltName={names}", "-cert ca.pem -extensions node")
    return {"certificate": certificate, "key": key}


@functools.cache
def client_context():
    """Verifies a node's certificate. It is shared, so do not change it."""
    return ssl.create_default_context(cafile=ca())
