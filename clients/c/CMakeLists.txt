# libheadroom, the C client.
