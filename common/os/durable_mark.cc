#include "common/os/durable_mark.h"

#include <fmt/format.h>

#include <sstream>

#include "common/base/checksum.h"

namespace shoal {
namespace {

// Returns the file's text. The numbers have a fixed width because the file is overwritten in place.
std::string MarkText(const DurableMark::Mark& mark) {
  const std::string text =
      fmt::format("{} {:010} {:020} {:d}", mark.cluster, mark.incarnation, mark.txn, mark.of_primary);
  return fmt::format("{} {:016x}\n", text, Checksum(text));
}

}  // namespace

std::optional<DurableMark::Mark> DurableMark::Read(Files& files, const std::string& data) {
  const std::string text = ReadSmallFile(files, data + "/" + kDurableFile).value_or("");
  Mark mark;
  std::istringstream(text) >> mark.cluster >> mark.incarnation >> mark.txn >> mark.of_primary;
  return text.starts_with(MarkText(mark)) ? std::optional(mark) : std::nullopt;
}

void DurableMark::Raise(uint64_t txn) {
  if (txn <= mark_.txn) return;
  mark_.txn = txn;
  if (!file_) {
    const std::string path = data_ + "/" + kDurableFile;
    Result<std::unique_ptr<DiskFile>> file = files_.Open(path, Files::Mode::kReadWrite);
    if (!file) file = files_.Open(path, Files::Mode::kCreate);
    if (!file) return;
    file_ = std::move(*file);
  }
  const std::string text = MarkText(mark_);
  (void)file_->Write(0, {reinterpret_cast<const uint8_t*>(text.data()), text.size()});
}

}  // namespace shoal
