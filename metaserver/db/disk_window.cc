#include "metaserver/db/disk_window.h"

#include <algorithm>

namespace shoal::meta {
namespace {

constexpr uint64_t kWindowBytes = 1 << 20, kWindowPage = 4096;

}  // namespace

Status DiskWindow::Fill(uint64_t begin, uint64_t end) {
  begin_ = begin / kWindowPage * kWindowPage;
  bytes_.resize((end - begin_ + kWindowPage - 1) / kWindowPage * kWindowPage);
  const std::span<uint8_t> into(reinterpret_cast<uint8_t*>(bytes_.data()), bytes_.size());
  Result<size_t> got = source_ == Source::kDisk ? file_->ReadDisk(begin_, into) : file_->Read(begin_, into);
  if (!got && source_ == Source::kDisk && got.error().code == ErrorCode::kOverloaded) got = file_->Read(begin_, into);
  bytes_.resize(got.value_or(0));
  if (!got) return Fail(got.error());
  return {};
}

Result<std::string_view> DiskWindow::Read(uint64_t offset, size_t size) {
  if (offset < begin_ || offset + size > begin_ + bytes_.size()) {
    Status filled = Fill(offset, offset + std::max<uint64_t>(size, kWindowBytes));
    // Retry without read-ahead, which may have hit the error.
    if (!filled && size < kWindowBytes) filled = Fill(offset, offset + size);
    TRY(filled);
  }
  const uint64_t at = offset - begin_;
  return at < bytes_.size() ? std::string_view(bytes_).substr(at, size) : std::string_view();
}

}  // namespace shoal::meta
