#!/bin/sh
# check_ages.sh ROOT: in the product, only the readers of records may make a struct hr_age (limiter/persist/age.h).
#
# Prints each other line that does, and exits 1 if there is one.
set -eu
cd "${1:?usage: check_ages.sh ROOT}"

# The type itself, the planted defects, the store, the stream, and backups.
allowed='limiter/persist/age.h|limiter/persist/planted.c|region/global/strict/keeper/cap_store.c'
allowed="$allowed|node/shard/shard_store.c|region/transfer/handover_message.c|node/core/backup/import.c"

if grep -rnE --include='*.[ch]' 'hr_age_measured *\(|is_measured|\(struct hr_age\)' \
    base cli gossip limiter node region rpc storage |
    grep -vE "^($allowed):"; then
    echo "these lines make an age; pass on the one that came with the record"
    exit 1
fi
