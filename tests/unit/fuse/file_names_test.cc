#include "fuse/state/file_names.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>

#include "tests/unit/fuse/test_ledger.h"

namespace shoal::fuse {
namespace {

constexpr uint64_t kFiles = 6;
using Model = std::map<std::pair<uint64_t, std::string>, InodeId>;

void ExpectSame(const FileNames& names, const Model& model) {
  for (const auto& [name, file] : model) ASSERT_EQ(names.FileAt({name.first, name.second}), file);
  for (uint64_t number = 1; number <= kFiles; ++number) {
    const InodeId file(number);
    const std::optional<NodeName> any = names.AnyOf(file);
    ASSERT_EQ(any.has_value(), std::ranges::count(model, file, &Model::value_type::second) > 0);
    if (!any) continue;
    ASSERT_EQ(model.at({any->directory, any->name}), file);
  }
}

TEST(FileNamesTest, AgreesWithAPlainMapAlsoInTheNextWorker) {
  Ledger ledger(NewMemory());
  FileNames names(ledger);
  Model model;
  std::mt19937 random(107);
  for (int step = 0; step < 5000 && !HasFailure(); ++step) {
    const InodeId file(random() % (kFiles + 1));
    if (random() % 10 == 0) {
      names.Forget(file);
      for (auto& [name, named] : model) named = named == file ? InodeId() : named;
    } else {
      const NodeName name{1 + random() % 3, std::to_string(random() % 8)};
      names.Set(name, file);
      model[{name.directory, name.name}] = file;
    }
    ExpectSame(names, model);
  }
  const auto left = LeftBy(ledger);
  FileNames next(*left);
  next.Inherit();
  ExpectSame(next, model);
}

}  // namespace
}  // namespace shoal::fuse
