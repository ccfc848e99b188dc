// Appends records to a file in a cluster until it is killed: appender CONFIG PATH WRITER NOTES. After each successful
// append, it writes a line with the record's number, size and offset to the local file NOTES.
#include <unistd.h>

#include <cstdio>
#include <random>

#include "client/include/shoal/file_system.h"
#include "tests/cluster/support/records.h"

int main(int argc, char** argv) {
  if (argc != 5) return 2;
  const std::string writer = argv[3];
  auto fs = shoal::FileSystem::Connect({.config_file = argv[1]});
  auto file = fs ? (*fs)->Open(argv[2], shoal::OpenOptions::Append()) : std::unexpected(fs.error());
  std::FILE* notes = std::fopen(argv[4], "w");
  if (!file || !notes) return std::fprintf(stderr, "%s\n", file ? "no notes" : file.error().message.c_str()), 1;
  std::seed_seq seed(writer.begin(), writer.end());
  std::mt19937 random(seed);
  for (uint64_t number = 0;; ++number) {
    const size_t most = number % 8 == 7 ? 3 << 20 : 20'000;
    const size_t size = 50 + random() % most;
    const auto begin = file->Append(shoal::test::Record(writer, number, size));
    if (!begin) return std::fprintf(stderr, "%s\n", begin.error().message.c_str()), 1;
    std::fprintf(notes, "%llu %zu %llu\n", static_cast<unsigned long long>(number), size,
                 static_cast<unsigned long long>(*begin));
    std::fflush(notes);
  }
}
