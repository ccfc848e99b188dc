// A backup of the metadata as a file, or as a directory of tables:
// docs/internals/formats.md has it byte by byte.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "common/base/result.h"
#include "common/cluster/backup_files.h"
#include "common/os/files.h"
#include "metaserver/backup/table_merge.h"
#include "metaserver/db/disk_window.h"
#include "metaserver/db/keys.h"

namespace shoal::meta {

inline constexpr uint32_t kBackupFormat = 1, kBackupIndexFormat = 2;

// Whose backup it is, and of when. A plain value.
struct BackupHeader {
  std::string cluster_uuid;
  uint32_t incarnation = 0;
  uint32_t state_format = 0;  // MetadataFormat::number()
  uint64_t txn = 0;           // the last transaction in it
  int64_t time_ns = 0;        // when it was begun
  // LevelDB's files up to this number have nothing that the backup lacks; 0: not known.
  uint64_t newest_file = 0;
  bool automatic = false;               // made by the metaserver itself, which deletes it in time
  std::optional<uint64_t> table_bytes;  // only of a directory
};

// What its end says. A plain value.
struct BackupTrailer {
  uint64_t records = 0;
  uint64_t bytes = 0;   // of keys and values
  uint64_t digest = 0;  // over all records, in their order
};

// The header from the first records of a state (which stand at its very begin). kCorrupt when one is missing.
struct HeadRecords {
  // Gives the record's value, or an empty string.
  std::function<std::string(const Key&)> get;
  int64_t time_ns = 0;
};
Result<BackupHeader> HeaderOf(const HeadRecords& records);

// From the first bytes of a backup's file or index, which errors call `path`; see BackupReader for those.
Result<BackupHeader> DecodeBackupHeader(std::string_view bytes, const std::string& path);
// Backups of one cluster have this order, whatever the clocks said.
inline auto RecencyOf(const BackupHeader& header) { return std::tuple(header.incarnation, header.txn, header.time_ns); }

// Whether it is a backup that consists of tables.
bool IsBackupDirectory(Files& files, const std::string& path);

// Writes a backup: under a temporary name beside `path` until Finish, which makes it durable, reads it through as the
// disk has it, and gives it its name. Without Finish the destructor deletes what there is. One thread. Errors: kExists
// (never overwrites), kCorrupt (the disk has not what was written), those of DiskFile.
class BackupWriter {
 public:
  static Result<std::unique_ptr<BackupWriter>> Create(Files& files, const std::string& path);
  ~BackupWriter();
  // The bytes of an index, without a file.
  static Result<std::string> Encode(const BackupHeader& header, const BackupIndex& index);

  Status Begin(const BackupHeader& header);
  // Ascending by key; kInternal else.
  Status Add(std::string_view key, std::string_view value);
  // In place of all records, after a header with table_bytes.
  Status Add(const BackupIndex& index);
  Status Finish();
  const BackupTrailer& so_far() const { return trailer_; }

 private:
  BackupWriter(Files& files, std::string path);
  Status Put(std::string_view bytes);
  Status Flush();
  Status Verify();
  Files& files_;
  const std::string path_, temporary_;
  std::unique_ptr<DiskFile> file_;
  std::string buffer_, last_key_;
  uint64_t offset_ = 0, synced_ = 0;
  BackupTrailer trailer_;
  bool named_ = false;
};

// Reads a backup of either form, and checks everything in it. One thread. Errors name the file, and the place and kind
// of the damage: kCorrupt (no backup, damaged, cut off), kNotSupported (a newer format).
class BackupReader {
 public:
  static Result<std::unique_ptr<BackupReader>> Open(Files& files, const std::string& path,
                                                    DiskWindow::Source source = DiskWindow::Source::kFile);

  const BackupHeader& header() const { return header_; }
  // The next record. False: the end was reached, and the trailer agrees with all that was read.
  Result<bool> Next(std::string* key, std::string* value);
  // Of a directory, in place of Next.
  Result<BackupIndex> ReadIndex();
  const BackupTrailer& so_far() const { return merge_ ? merged_ : trailer_; }
  uint64_t file_bytes() const { return size_ + header_.table_bytes.value_or(0); }

 private:
  BackupReader(Files& files, std::string path) : files_(files), path_(std::move(path)) {}
  Result<bool> NextInFile(std::string* key, std::string* value);
  Status ReadHeader();
  Status CheckTrailer();
  // So many bytes from here on, without going on; kCorrupt when the file ends before.
  Result<std::string_view> Peek(size_t bytes);
  void Skip(size_t bytes) { at_ += bytes; }
  std::unexpected<Error> Damaged(const std::string& what) const;

  Files& files_;
  const std::string path_;
  std::unique_ptr<DiskWindow> file_;
  uint64_t size_ = 0, at_ = 0;
  std::string last_key_;
  BackupHeader header_;
  BackupTrailer trailer_;
  bool ended_ = false;
  std::optional<TableMerge> merge_;
  BackupTrailer merged_;  // as a file with the same records would have it
};

}  // namespace shoal::meta
