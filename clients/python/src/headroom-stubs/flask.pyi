from headroom_client.flask import *  # noqa: F403
