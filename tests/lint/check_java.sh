#!/bin/sh
# check_java.sh: Checkstyle on the Java client, with its tests, examples and adapter. javac's own warnings are errors in
# every build.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)"

command -v mvn >/dev/null || {
    echo "check_java.sh needs Java 25 and Maven 3.10, or later" >&2
    exit 1
}
MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" \
    mvn --batch-mode --quiet --file clients/java/pom.xml -Dheadroom.target="$PWD/build/lint-java" checkstyle:check
