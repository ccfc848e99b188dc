// Makes the data directory of a metaserver with so many empty files: make_up_files DIR FILES. For standby_bench.py.
#include <cstdlib>

#include "tests/bench/made_up_files.h"

int main(int argc, char** argv) {
  if (argc != 3) return fmt::print(stderr, "usage: make_up_files DIR FILES\n"), 2;
  shoal::MetaServerOptions options;
  options.data_dir = argv[1];
  options.replicas = 1;
  const auto database = shoal::meta::Database::Open(options);
  if (!database) return fmt::print(stderr, "{}\n", database.error().message), 1;
  if ((*database)->last().txn() != 1) return fmt::print(stderr, "{} is in use: name a new directory\n", argv[1]), 1;
  shoal::meta::MakeUpFiles(**database, std::strtoull(argv[2], nullptr, 10));
}
