# The compiler and libraries of the build, for any Linux with glibc 2.28 or later. What they build runs on those, too.
# tools/packaging/conda installs and uses them. By hand on arm64, write linux-aarch64 for linux-64.
name: shoal
channels:
  - conda-forge
dependencies:
  - gxx_linux-64
  - sysroot_linux-64=2.28
  - cmake>=3.25
  - ninja
  - pkg-config
  - patchelf
  - asio
  - cli11
  - fmt
  - gtest
  - isa-l
  - leveldb
  - libfuse3
  - libmicrohttpd
  - libprotobuf
  - nlohmann_json
  - openssl
  - snappy
  - spdlog>=1.16  # older ones bring their own fmt
  - xxhash
  - zlib
