// Common forms of Store::Scan. Namespace thread.
#pragma once

#include <set>

#include "common/base/function_ref.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/db_reader.h"

namespace shoal::meta {

// Second numbers of keys, ascending. A plain value.
struct NumberPage {
  static constexpr uint64_t kEnd = UINT64_MAX;

  std::set<uint64_t> numbers;
  uint64_t next = kEnd;  // all below it are here

  // Leaves those of either, as far as both are complete.
  void Merge(const NumberPage& other);
};

// The buckets of a directory or the indices of a file, from `first` (a DentryKey or an ExtentKey) on. With `past`: all
// that any snapshot may have; reading them there tells.
Task<Result<NumberPage>> ScanNumbers(Store& store, Key first, size_t limit, bool past);

// Goes through a range, one Store::Scan at a time. Owner: the coroutine that awaits it.
class Pages {
 public:
  using Records = std::vector<ScannedRecord>;
  using Filter = decltype(Store::ScanOptions::filter);

  Pages(Store& store, const ScanRange& range, size_t size = Store::ScanOptions::kPage, Filter filter = {})
      : store_(store),
        left_{.start = range.first, .end = range.end, .max_records = size, .filter = std::move(filter)} {}
  bool more() const { return !left_.start.empty(); }
  // After an error, the next call reads the same page.
  Task<Result<Records>> Next();

 private:
  Store& store_;
  Store::ScanOptions left_;
};

// A search through directories: each Next gives the entries of a page to `each`, with their directory, on a reader
// thread, and returns no records. `each` outlives the result.
Pages SearchNames(Store& store, const ScanRange& buckets, FunctionRef<void(InodeId, const pb::DentryRecord&)> each);

// Calls `each` for all records of a kind, until it fails. It lives until the end.
Task<Status> ScanAll(Store& store, KeyKind kind, FunctionRef<Status(const ScannedRecord&)> each);

template <typename T>
Result<T> ParseScanned(const ScannedRecord& scanned) {
  T record;
  TRY(ParseRecord(scanned.key, scanned.value, &record));
  return record;
}

// Gives all records of a kind to `table->Follow`.
template <typename T, typename Table>
Task<Status> LoadKind(Store& store, KeyKind kind, Table* table) {
  auto follow = [table](const ScannedRecord& scanned) -> Status {
    TRY_ASSIGN(const T record, ParseScanned<T>(scanned));
    table->Follow(scanned.key, &record);
    return {};
  };
  co_return co_await ScanAll(store, kind, follow);
}

}  // namespace shoal::meta
