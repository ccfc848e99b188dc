#include "metaserver/db/state_db.h"

#include <fmt/format.h>
#include <leveldb/cache.h>
#include <leveldb/db.h>
#include <leveldb/filter_policy.h>
#include <leveldb/write_batch.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "common/os/files.h"
#include "metaserver/db/log_check.h"
#include "metaserver/db/manifest.h"

namespace shoal::meta {
namespace {

namespace fs = std::filesystem;

constexpr size_t kWriteBuffer = 16 << 20, kToolBlockCache = 32 << 20;
constexpr int kBloomBits = 10;
constexpr size_t kCopyPiece = 1 << 20;

// Copies a database file. A table is hard-linked instead if possible, since LevelDB never changes a finished table.
Status LinkOrCopy(Files& files, const std::string& from, const std::string& to) {
  bool table = from.ends_with(".ldb") || from.ends_with(".sst");
  if (table && files.Link(from, to)) return {};
  TRY_ASSIGN(auto source, files.Open(from, Files::Mode::kRead));
  TRY_ASSIGN(auto target, files.Open(to, Files::Mode::kCreate));
  std::vector<uint8_t> piece(kCopyPiece);
  for (uint64_t at = 0;;) {
    TRY_ASSIGN(size_t n, source->Read(at, piece));
    if (n == 0) return {};
    TRY(target->Write(at, {piece.data(), n}));
    at += n;
  }
}

// Creates an empty file for each table that the manifest names but that is missing. LevelDB can then open the database,
// and only reads of those tables fail.
Status FillGaps(Files& files, const std::string& db) {
  Result<std::string> path = CurrentManifest(files, db);
  Result<Manifest> manifest = path ? ReadManifest(files, *path) : Fail(path.error());
  if (!manifest) return {};  // opening the database reports this error
  for (const auto& [number, keys] : manifest->tables) {
    const std::string table = fmt::format("{}/{:06}.ldb", db, number);
    TRY_ASSIGN(bool there, files.Exists(table));
    if (!there) {
      TRY(files.Open(table, Files::Mode::kCreate));
    }
  }
  return {};
}

void ReplaceText(std::string* text, const std::string& what, const std::string& with) {
  for (size_t at = 0; (at = text->find(what, at)) != std::string::npos; at += with.size()) {
    text->replace(at, what.size(), with);
  }
}

// Rewrites the paths in an error about the temporary copy scratch/db, so that they name the original, which the user
// knows.
Error InOriginal(Error error, const std::string& scratch, const std::string& original) {
  ReplaceText(&error.message, scratch + "/db", original);
  ReplaceText(&error.message, scratch, original.substr(0, original.rfind('/')));
  return error;
}

}  // namespace

Result<std::unique_ptr<ScratchDirectory>> ScratchDirectory::Make(const std::string& parent, const std::string& name) {
  std::string path = fmt::format("{}/{}-XXXXXX", parent, name);
  if (!::mkdtemp(path.data())) return Fail(ErrnoError(errno, "creating a temporary directory in " + parent));
  return std::unique_ptr<ScratchDirectory>(new ScratchDirectory(std::move(path)));
}

ScratchDirectory::~ScratchDirectory() {
  std::error_code ignored;
  fs::remove_all(path_, ignored);
}

leveldb::Options LevelDbOptions(LogTracker& log, leveldb::Cache* cache, size_t write_buffer_bytes) {
  static const leveldb::FilterPolicy* const filter = leveldb::NewBloomFilterPolicy(kBloomBits);
  leveldb::Options options;
  options.paranoid_checks = true;
  options.env = log.env();
  options.write_buffer_size = write_buffer_bytes;
  options.comparator = CountingComparator();
  options.max_file_size = 16 << 20;  // so that the 50,000 tables that can be open hold 800 GB
  options.max_open_files = TablesToKeepOpen();
  options.block_cache = cache;
  options.filter_policy = filter;
  options.compression = leveldb::kNoCompression;
  return options;
}

StateDb::StateDb(const std::string& dir, StateFiles files) : log_(dir, files) {}
StateDb::~StateDb() = default;

Result<std::unique_ptr<StateDb>> StateDb::Open(const std::string& dir, Mode mode, StateFiles files) {
  std::unique_ptr<StateDb> state(new StateDb(dir, files));
  state->cache_.reset(leveldb::NewLRUCache(kToolBlockCache));
  leveldb::Options options = LevelDbOptions(state->log_, state->cache_.get(), kWriteBuffer);
  options.create_if_missing = options.error_if_exists = mode == Mode::kNew;
  leveldb::DB* db = nullptr;
  leveldb::Status opened = leveldb::DB::Open(options, dir, &db);
  state->db_.reset(db);
  if (opened.ok()) return state;
  // LevelDB reports a missing CURRENT file as an invalid argument; treat that as corruption.
  auto code = opened.IsCorruption() || opened.IsInvalidArgument() ? ErrorCode::kCorrupt : ErrorCode::kIo;
  return Fail(code, fmt::format("the metadata in {} can't be opened: {}", dir, opened.ToString()));
}

Result<std::unique_ptr<StateDb>> StateDb::OpenCopy(const std::string& dir, const std::string& scratch, StateFiles files,
                                                   Part part) {
  const std::string copy = scratch + "/db";
  if (part == Part::kAll) {
    TRY_ASSIGN(bool there, CheckFiles(*files.files, dir));
    if (!there) return Fail(ErrorCode::kNotFound, dir + " has no metadata in it");
  }
  TRY(files.files->CreateDirectory(copy));
  TRY_ASSIGN(std::vector<std::string> names, files.files->List(dir));
  for (const std::string& name : names) {
    if (name == "LOCK" || name.starts_with("LOG") || name == "lost+found") continue;
    if (part == Part::kTables && name.ends_with(".log")) continue;
    TRY(LinkOrCopy(*files.files, dir + "/" + name, copy + "/" + name));
  }
  if (part != Part::kAll) {
    TRY(FillGaps(*files.files, copy));
  }
  Status checked = CheckLogs(copy, files);
  if (!checked) return Fail(InOriginal(checked.error(), scratch, dir));
  auto state = Open(copy, Mode::kExisting, files);
  if (!state) return Fail(InOriginal(state.error(), scratch, dir));
  return state;
}

Status StateDb::Write(leveldb::WriteBatch& batch, bool sync) {
  leveldb::WriteOptions options;
  options.sync = sync;
  const leveldb::Status written = db_->Write(options, &batch);
  batch.Clear();
  if (!written.ok()) return Fail(ErrorCode::kIo, "writing the new metadata: " + written.ToString());
  return {};
}

Status StateDb::Sync() { return log_.Sync(); }

Result<std::unique_ptr<DiskFile>> LockStateDirectory(const std::string& dir, Files& files) {
  Result<std::unique_ptr<DiskFile>> lock = files.Lock(dir + "/lock");
  if (lock || lock.error().code != ErrorCode::kBusy) return lock;
  return Fail(ErrorCode::kBusy, dir + " is in use by a running metaserver: stop it first");
}

bool HasState(const std::string& dir, Files& files) {
  Result<std::vector<std::string>> names = files.List(dir + "/db");
  if (!names) return names.error().code != ErrorCode::kNotFound;
  return std::ranges::any_of(*names, [](const std::string& name) { return name != "lost+found"; });
}

}  // namespace shoal::meta
