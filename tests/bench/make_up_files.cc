// Makes the data directory of a metaserver with so many files: make_up_files DIR FILES [SERVERS].
// They are empty, or have their chunks on the servers that play_cluster plays.
#include <cstdlib>

#include "tests/bench/made_up_files.h"

int main(int argc, char** argv) {
  if (argc != 3 && argc != 4) return fmt::print(stderr, "usage: make_up_files DIR FILES [SERVERS]\n"), 2;
  const shoal::MadeUpLayout layout{
      .files = std::strtoull(argv[2], nullptr, 10),
      .servers = argc == 4 ? static_cast<uint32_t>(std::strtoul(argv[3], nullptr, 10)) : 0};
  if (argc == 4 && !layout.IsValid()) {
    fmt::print(stderr, "SERVERS must be at least {}, and divide FILES\n", shoal::MadeUpLayout::kFewestServers);
    return 2;
  }
  shoal::MetaServerOptions options;
  options.data_dir = argv[1];
  options.replicas = layout.servers > 0 ? shoal::MadeUpLayout::kCopies : 1;
  const auto database = shoal::meta::Database::Open(options);
  if (!database) return fmt::print(stderr, "{}\n", database.error().message), 1;
  if ((*database)->last().txn() != 1) return fmt::print(stderr, "{} is in use: name a new directory\n", argv[1]), 1;
  shoal::meta::MakeUpFiles(**database, layout.files, layout.servers);
}
