# The policy language on real nodes: alone, with several workers, in a region and over regions.
headroom_scripts(policy region)
