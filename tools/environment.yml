# A conda environment with the compiler and libraries for building Shoal on any Linux with glibc 2.28 or later. The
# resulting programs run on all such systems too. tools/packaging/conda installs and uses the environment. To install it
# by hand on arm64, replace linux-64 with linux-aarch64.
# Versions are pinned, so that a commit that compiles today still does next year. Conda's build strings are not pinned,
# since they differ between architectures. After changing a version, run tools/release to test it.
name: shoal
channels:
  - conda-forge
dependencies:
  - gxx_linux-64==16.2.0
  - binutils_linux-64==2.46.1
  - sysroot_linux-64==2.28
  - cmake==4.4.4
  - ninja==1.13.2
  - pkg-config==0.29.2
  - patchelf==0.19.2
  - asio==1.36.0
  - cli11==2.7.2
  - fmt==12.1.0
  - gtest==1.18.0
  - isa-l==2.32.1
  - leveldb==1.23
  - libabseil==20260526.0  # protobuf's headers include abseil's
  - libfuse3==3.18.2
  - libmicrohttpd==1.0.10
  - libprotobuf==7.35.1
  - libsystemd0==262  # without headers: see tools/packaging/conda
  - nlohmann_json==3.12.0
  - openssl==3.6.5
  - snappy==1.2.2
  - spdlog==1.17.0
  - xxhash==0.8.3
  - zlib==1.3.2
