#!/usr/bin/env bash
# timed.sh COMMAND...: runs a test, and prints the user and system time of it and of the processes that it waited for.
TIMEFORMAT=$'\nCPU seconds: %2U %2S'
time "$@"
