from headroom_client.testing import *  # noqa: F403
