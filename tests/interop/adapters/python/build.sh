#!/bin/sh
# build.sh OUT: the Python client's adapter for clients/conformance/, in a virtual environment of its own.
set -eu
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
out=${1:?usage: build.sh OUT}

"$(sh "$here/../../../python.sh")" -m venv "$out/venv"
"$out/venv/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: \
    --constraint "$here/../../python_client/requirements.txt" \
    msgpack django fastapi flask gevent gunicorn packaging uvicorn websockets
cp -R "$here/../../../../clients/python/src/." "$here"/*.py "$out"
cat >"$out/adapter" <<'END'
#!/bin/sh
exec "${0%/*}/venv/bin/python" "$0.py" "$@"
END
chmod +x "$out/adapter"
