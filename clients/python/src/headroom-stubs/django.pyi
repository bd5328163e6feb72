from headroom_client.django import *  # noqa: F403
