#include "chunkserver/history_file.h"

#include <cstring>

namespace shoal {

void HistoryHeader::SetIdentity(const DirectoryIdentity& value) {
  identity.fill(0);
  const std::string text = value.Encode();
  if (text.size() <= identity.size()) text.copy(identity.data(), text.size());
}

std::optional<DirectoryIdentity> HistoryHeader::Identity() const {
  auto decoded = DirectoryIdentity::Decode({identity.data(), strnlen(identity.data(), identity.size())});
  return decoded ? std::optional(std::move(*decoded)) : std::nullopt;
}

void LastWrite::Seal() {
  const uint64_t sum = Checksum(this, offsetof(LastWrite, check));
  std::memcpy(check.data(), &sum, check.size());
}

bool LastWrite::Valid() const {
  LastWrite sealed = *this;
  sealed.Seal();
  return sealed.check == check;
}

std::optional<HistoryHeader> ReadHistoryHeader(DiskFile& file) {
  const HistoryHeader ours;
  const std::optional<HistoryHeader> header = ReadSealed<HistoryHeader>(file, 0);
  return header && header->magic == ours.magic && header->format == ours.format ? header : std::nullopt;
}

std::optional<HistoryHeader> ReadHistoryHeader(Files& files, const std::string& directory) {
  auto file = files.Open(directory + "/" + kHistoryName, Files::Mode::kRead);
  return file ? ReadHistoryHeader(**file) : std::nullopt;
}

}  // namespace shoal
