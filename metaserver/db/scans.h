// Common forms of Store::Scan. Namespace thread.
#pragma once

#include <set>

#include "common/base/function_ref.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/db_reader.h"

namespace shoal::meta {

// One page of a scan: the second numeric component of each key found, such as a file's extent indices.
struct NumberPage {
  static constexpr uint64_t kEnd = UINT64_MAX;

  std::set<uint64_t> numbers;
  uint64_t next = kEnd;  // every number below this one has been scanned; the next page starts here

  // Adds the numbers of `other`, keeping only those below the lower `next` of the two pages.
  void Merge(const NumberPage& other);
};

// Lists the numbers of a directory's hash buckets of entries, or a file's extent indices, starting at `first` (a
// DentryKey or an ExtentKey). With `past`, also lists the numbers that any snapshot may have; the caller must read each
// in its snapshot to see if it exists there.
Task<Result<NumberPage>> ScanNumbers(Store& store, Key first, size_t limit, bool past);

// Reads a key range in pages, with one Store::Scan each. Owner: the coroutine that awaits it.
class Pages {
 public:
  using Records = std::vector<ScannedRecord>;
  using Filter = decltype(Store::ScanOptions::filter);

  Pages(Store& store, const ScanRange& range, size_t size = Store::ScanOptions::kPage, Filter filter = {})
      : store_(store),
        left_{.start = range.first, .end = range.end, .max_records = size, .filter = std::move(filter)} {}
  bool more() const { return !left_.start.empty(); }
  // Returns the next page. After an error, the next call retries the same page.
  Task<Result<Records>> Next();

 private:
  Store& store_;
  Store::ScanOptions left_;
};

// Returns a scan of the directory entries in `buckets`. Each Next calls `each`, on a reader thread, with the directory
// and entry of each name in a page, and returns no records. `each` must outlive the result.
Pages SearchNames(Store& store, const ScanRange& buckets, FunctionRef<void(InodeId, const pb::DentryRecord&)> each);

// Calls `each` for all records of `kind`, stopping at its first error. `each` must outlive the task.
Task<Status> ScanAll(Store& store, KeyKind kind, FunctionRef<Status(const ScannedRecord&)> each);

template <typename T>
Result<T> ParseScanned(const ScannedRecord& scanned) {
  T record;
  TRY(ParseRecord(scanned.key, scanned.value, &record));
  return record;
}

// Parses each record of `kind`, and passes it to `table->Follow`.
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
