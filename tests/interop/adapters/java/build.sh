#!/bin/sh
# build.sh OUT: builds the Java client's adapter for the conformance suite as OUT/adapter. It has the class path of the
# client's tests. The class Agent is the agent, and the class Servers has the other modes.
set -eu
out=$(CDPATH='' cd -- "${1:?usage: build.sh OUT}" && pwd)
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
quick_start='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC'

MAVEN_OPTS="$quick_start ${MAVEN_OPTS:-}" mvn --batch-mode --quiet --file "$here/../../../../clients/java/pom.xml" \
    -Dheadroom.target="$out" -Dmdep.outputFile="$out/dependencies" compile dependency:build-classpath >&2
classpath=$out/classes:$(cat "$out/dependencies")
javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC --release 25 -encoding UTF-8 -parameters -proc:none \
    -Xlint:all,-path -Werror -cp "$classpath" -d "$out/classes" "$here"/*.java

cat >"$out/adapter" <<END
#!/bin/sh
[ "\$1" = agent ] && main=Agent || main=Servers
exec java $quick_start -cp "$classpath" "adapter.\$main" "\$@"
END
chmod +x "$out/adapter"
