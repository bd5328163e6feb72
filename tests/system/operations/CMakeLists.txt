# The procedures of docs/operate/runbook, as printed, on real nodes under load.
headroom_scripts(operations region)
