#include "metaserver/db/scans.h"

#include <algorithm>

namespace shoal::meta {

void NumberPage::Merge(const NumberPage& other) {
  numbers.insert(other.numbers.begin(), other.numbers.end());
  next = std::min(next, other.next);
  numbers.erase(numbers.lower_bound(next), numbers.end());
}

Task<Result<NumberPage>> ScanNumbers(Store& store, Key first, size_t limit, bool past) {
  const ScanRange range(first, Key(first.kind(), first.number(0)).PrefixEnd());
  CO_TRY_ASSIGN(const Store::ScanResult found, co_await store.Scan(range, limit));
  NumberPage page;
  for (const ScannedRecord& record : found.records) page.numbers.insert(record.key.number(1));
  if (!found.next.empty()) page.next = found.next.number(1);
  if (past) {  // scan old versions last, so that a record deleted between the scans is found
    CO_TRY_ASSIGN(const NumberPage versions, co_await ScanNumbers(store, VersionsKey(first), limit, false));
    page.Merge(versions);
  }
  co_return page;
}

Task<Result<Pages::Records>> Pages::Next() {
  CO_TRY_ASSIGN(Store::ScanResult page, co_await store_.Scan(left_));
  left_.start = page.next;
  co_return std::move(page.records);
}

Pages SearchNames(Store& store, const ScanRange& buckets, FunctionRef<void(InodeId, const pb::DentryRecord&)> each) {
  auto search = [each](const Key& key, std::string_view value) {
    pb::DentryBucket bucket;
    if (!ParseRecord(key, value, &bucket)) return false;
    for (const pb::DentryRecord& entry : bucket.entries()) each(InodeId(key.number(0)), entry);
    return false;
  };
  return {store, buckets, Store::ScanOptions::kPage, search};
}

Task<Status> ScanAll(Store& store, KeyKind kind, FunctionRef<Status(const ScannedRecord&)> each) {
  Pages pages(store, kind);
  while (pages.more()) {
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    for (const ScannedRecord& record : page) {
      CO_TRY(each(record));
    }
  }
  co_return Status();
}

}  // namespace shoal::meta
