"""client.py HOST PORT TOKEN PROTOCOL KEY: redis-py spends a bucket of two, and deletes it."""
import json
import sys

import redis

host, port, token, protocol, key = sys.argv[1:]
client = redis.Redis(host, int(port), ssl=True, db=1, password=token, protocol=int(protocol), client_name="test")
pipeline = client.pipeline(transaction=False)
for _ in range(2):
    pipeline.execute_command("CL.THROTTLE", key, 1, 1, 3600)
client.register_script("return redis.call('cl.throttle', KEYS[1], unpack(ARGV))")([key], [1, 1, 3600], pipeline)
print(json.dumps([[reply[:3] for reply in pipeline.execute()], client.delete(key)]))
