from headroom_client.asgi import *  # noqa: F403
