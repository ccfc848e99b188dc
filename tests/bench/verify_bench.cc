// Measures what it costs to verify LevelDB's checksums when the metadata is read.
// Usage: verify_bench [--files N] [--rounds N] [--dir DIR]
// It works in a new subdirectory of DIR, and removes that afterwards.
#include <fcntl.h>
#include <fmt/format.h>
#include <leveldb/db.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <random>
#include <vector>

#include "metaserver/db/database.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"
#include "tests/bench/made_up_files.h"

namespace shoal::meta {
namespace {

constexpr int kLookups = 20'000;

struct Settings {
  uint64_t files = 1'000'000, rounds = 7;
  std::string dir = "/tmp";
};

Settings Parse(int argc, char** argv) {
  Settings settings;
  for (int i = 1; i + 1 < argc; i += 2) {
    if (!std::strcmp(argv[i], "--files")) settings.files = std::strtoull(argv[i + 1], nullptr, 10);
    if (!std::strcmp(argv[i], "--rounds")) settings.rounds = std::strtoull(argv[i + 1], nullptr, 10);
    if (!std::strcmp(argv[i], "--dir")) settings.dir = argv[i + 1];
  }
  return settings;
}

leveldb::ReadOptions Reading(bool verify) {
  leveldb::ReadOptions options = Verified();
  options.verify_checksums = verify;
  return options;
}

void Get(leveldb::DB* db, const leveldb::ReadOptions& options, const Key& key, Message* into) {
  std::string value;
  CHECK(db->Get(options, SliceOf(key), &value).ok() && into->ParseFromString(value));
}

// Reads what `ls -lR` would need: the entries of each directory, and the inode of each entry.
void List(leveldb::DB* db, const leveldb::ReadOptions& options, const MadeUpFiles& files) {
  pb::DentryBucket bucket;
  pb::InodeRecord inode;
  for (uint64_t first = 0; first < files.count; first += MadeUpFiles::kPerDirectory) {
    const Key begin(KeyKind::kDentry, MadeUpFiles::DirectoryOf(first).value), end = begin.PrefixEnd();
    std::unique_ptr<leveldb::Iterator> it(db->NewIterator(options));
    for (it->Seek(SliceOf(begin)); it->Valid() && ViewOf(it->key()) < end.view(); it->Next()) {
      CHECK(bucket.ParseFromArray(it->value().data(), static_cast<int>(it->value().size())));
      Get(db, options, InodeKey(InodeId(bucket.entries(0).inode())), &inode);
    }
  }
}

// Reads kLookups random directory entries, and the inode of each.
void LookUp(leveldb::DB* db, const leveldb::ReadOptions& options, const MadeUpFiles& files, uint64_t seed) {
  std::mt19937_64 random(seed);
  pb::DentryBucket bucket;
  pb::InodeRecord inode;
  for (int n = 0; n < kLookups; ++n) {
    Get(db, options, files.KeyOf(random() % files.count), &bucket);
    Get(db, options, InodeKey(InodeId(bucket.entries(0).inode())), &inode);
  }
}

// Drops the files in the directory `db` from the page cache.
void Forget(const std::string& db) {
  for (const auto& entry : std::filesystem::directory_iterator(db)) {
    const int fd = open(entry.path().c_str(), O_RDONLY | O_CLOEXEC);
    if (fd >= 0) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    if (fd >= 0) close(fd);
  }
}

double Median(std::vector<double> values) {
  std::ranges::sort(values);
  return values[values.size() / 2];
}

// Prints one table row: times `run` with and without checksum verification, alternating. The database is reopened each
// time to empty LevelDB's cache. If `disk` is set, its files are also dropped from the page cache.
void Measure(const Settings& settings, const MetaServerOptions& options, const char* what, uint64_t names, bool disk,
             const std::function<void(leveldb::DB*, const leveldb::ReadOptions&, uint64_t round)>& run) {
  std::vector<double> took[2], ratios;
  for (uint64_t round = 0; round < settings.rounds; ++round) {
    for (int turn = 0; turn < 2; ++turn) {
      const bool verify = (round + static_cast<uint64_t>(turn)) % 2;
      auto database = Database::Open(options);
      CHECK(database.has_value());
      if (disk) Forget(options.data_dir + "/db");
      const auto begun = std::chrono::steady_clock::now();
      run((*database)->db(), Reading(verify), round);
      took[verify].push_back(std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count());
    }
    ratios.push_back(took[1].back() / took[0].back());
  }
  const auto count = static_cast<double>(names);
  fmt::print("| {} | {:.0f} | {:.0f} | {:.2f} |\n", what, count / Median(took[0]), count / Median(took[1]),
             Median(ratios));
}

int Main(int argc, char** argv) {
  const Settings settings = Parse(argc, argv);
  MetaServerOptions options;
  options.data_dir = settings.dir + "/shoal-verify-bench-XXXXXX";
  if (!mkdtemp(options.data_dir.data())) {
    fmt::print(stderr, "can't make a directory in {}: {}. Choose another with --dir\n", settings.dir,
               std::strerror(errno));
    return 1;
  }
  const MadeUpFiles files = MakeUpFiles(*Database::Open(options).value(), settings.files);
  fmt::print("{} files, {} rounds\n| names a second | not verified | verified | time, of not verified |\n",
             settings.files, settings.rounds);
  for (bool disk : {false, true}) {
    Measure(settings, options, disk ? "ls -lR, from the disk" : "ls -lR, from memory", settings.files, disk,
            [&](leveldb::DB* db, const leveldb::ReadOptions& read, uint64_t) { List(db, read, files); });
    Measure(settings, options, disk ? "look-ups, from the disk" : "look-ups, from memory", kLookups, disk,
            [&](leveldb::DB* db, const leveldb::ReadOptions& read, uint64_t round) { LookUp(db, read, files, round); });
  }
  std::filesystem::remove_all(options.data_dir);
  return 0;
}

}  // namespace
}  // namespace shoal::meta

int main(int argc, char** argv) { return shoal::meta::Main(argc, argv); }
