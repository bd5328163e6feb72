from headroom_client.fastapi import *  # noqa: F403
