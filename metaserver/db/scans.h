// Common forms of Store::Scan. Namespace thread.
#pragma once

#include <set>

#include "common/base/function_ref.h"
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
