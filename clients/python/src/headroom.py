"""The package `headroom_client` and its submodules, under their short name.

Another project has a package named `headroom`. As a single file, this one overwrites nothing of it and gives way to it.
Type checkers read single files only through stubs, which are in `headroom-stubs`.
"""

import sys

import headroom_client.asgi
import headroom_client.testing
import headroom_client.wsgi

sys.modules.update({__name__ + name.removeprefix(headroom_client.__name__): module
                    for name, module in sys.modules.copy().items()
                    if name.partition(".")[0] == headroom_client.__name__})
