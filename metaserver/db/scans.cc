#include "metaserver/db/scans.h"

#include <algorithm>

namespace shoal::meta {

void NumberPage::Merge(const NumberPage& other) {
  numbers.insert(other.numbers.begin(), other.numbers.end());
  next = std::min(next, other.next);
  numbers.erase(numbers.lower_bound(next), numbers.end());
}

Task<Result<NumberPage>> ScanNumbers(Store& store, Key first, size_t limit, bool past) {
  auto options = Store::ScanOptions::Of({first, Key(first.kind(), first.number(0)).PrefixEnd()}, limit);
  CO_TRY_ASSIGN(const Store::ScanResult found, co_await store.Scan(std::move(options)));
  NumberPage page;
  for (const ScannedRecord& record : found.records) page.numbers.insert(record.key.number(1));
  if (!found.next.empty()) page.next = found.next.number(1);
  if (past) {  // second, so that a record that is deleted in between is found
    CO_TRY_ASSIGN(const NumberPage versions, co_await ScanNumbers(store, VersionsKey(first), limit, false));
    page.Merge(versions);
  }
  co_return page;
}

Task<Status> ScanAll(Store& store, KeyKind kind, FunctionRef<Status(const ScannedRecord&)> each) {
  auto options = Store::ScanOptions::Of(Key(kind));
  while (!options.start.empty()) {
    CO_TRY_ASSIGN(const Store::ScanResult page, co_await store.Scan(options));
    for (const ScannedRecord& record : page.records) {
      CO_TRY(each(record));
    }
    options.start = page.next;
  }
  co_return Status();
}

}  // namespace shoal::meta
