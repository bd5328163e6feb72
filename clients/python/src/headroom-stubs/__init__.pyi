from headroom_client import *  # noqa: F403
