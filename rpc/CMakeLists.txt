# msgpack-c is used for its packer alone, which lies wholly in its headers: there is nothing to link.
headroom_layer(rpc PURE
  FOLDERS api msgpack
  USES hr_limiter)
