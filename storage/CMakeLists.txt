find_package(Threads REQUIRED)

headroom_layer(storage PURE
  FOLDERS . format
  USES hr_limiter)
# What touches the heap, files and threads: the store on LMDB.
headroom_layer(storage_drivers
  FOLDERS lmdb
  USES hr_storage lmdb Threads::Threads)
