from headroom_client.wsgi import *  # noqa: F403
