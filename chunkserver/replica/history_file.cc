#include "chunkserver/replica/history_file.h"

#include <cstring>
#include <vector>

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

uint64_t DigestOfFiles(Files& files, const std::string& directory) {
  Result<std::vector<std::string>> folders = files.List(directory + "/chunks");
  if (!folders) return 0;
  for (std::string& folder : *folders) folder.insert(0, "/chunks/");
  folders->push_back(std::string("/") + kPacksName);
  uint64_t digest = 1;
  for (const std::string& folder : *folders) {
    const std::string path = directory + folder + "/";
    for (const std::string& name : files.List(directory + folder).value_or(std::vector<std::string>())) {
      const Result<FileTimes> times = files.Times(path + name);
      if (!times) return 0;
      digest += Checksum(name, static_cast<uint64_t>(times->modified_ns));
    }
  }
  return digest;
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
