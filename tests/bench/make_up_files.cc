// Creates a metaserver's data directory with FILES synthetic files: make_up_files DIR FILES [SERVERS [OWNERS]].
// If SERVERS is 0 or missing, the files are empty. Otherwise each has a chunk on the chunkservers that the program
// play_cluster simulates. OWNERS is the number of users that own the files.
#include <cstdlib>

#include "tests/bench/made_up_files.h"

int main(int argc, char** argv) {
  if (argc < 3 || argc > 5) return fmt::print(stderr, "usage: make_up_files DIR FILES [SERVERS [OWNERS]]\n"), 2;
  const auto optional = [&](int i) { return i < argc ? static_cast<uint32_t>(std::strtoul(argv[i], nullptr, 10)) : 0; };
  const shoal::MadeUpLayout layout{.files = std::strtoull(argv[2], nullptr, 10), .servers = optional(3)};
  if (layout.servers > 0 && !layout.IsValid()) {
    fmt::print(stderr, "SERVERS must be at least {}, and divide FILES\n", shoal::MadeUpLayout::kFewestServers);
    return 2;
  }
  shoal::MetaServerOptions options;
  options.data_dir = argv[1];
  options.replicas = layout.servers > 0 ? shoal::MadeUpLayout::kCopies : 1;
  const auto database = shoal::meta::Database::Open(options);
  if (!database) return fmt::print(stderr, "{}\n", database.error().message), 1;
  if ((*database)->last().txn() != 1) return fmt::print(stderr, "{} is in use: name a new directory\n", argv[1]), 1;
  shoal::meta::MakeUpFiles(**database, layout.files, layout.servers, optional(4));
}
