#include "metaserver/events/journal_file.h"

#include <cstring>

#include "common/base/checksum.h"
#include "common/base/log.h"

namespace shoal::meta {
namespace {

constexpr size_t kHeader = 12;  // length, checksum
constexpr uint32_t kMaxEvent = 64 << 10;

void AppendFrame(const pb::Event& event, std::string* out) {
  std::string bytes = event.SerializeAsString();
  auto length = static_cast<uint32_t>(bytes.size());
  uint64_t sum = Checksum(bytes, length);
  out->append(reinterpret_cast<const char*>(&length), sizeof length);
  out->append(reinterpret_cast<const char*>(&sum), sizeof sum);
  out->append(bytes);
}

}  // namespace

uint64_t JournalFile::Read(const std::string& path, std::vector<std::shared_ptr<const pb::Event>>* events) {
  Result<bool> there = files_.Exists(path);
  if (!there || !*there) return 0;
  Result<std::string> content = ReadSmallFile(files_, path, max_ + (4 << 20));
  if (!content) {
    LogWarning("older events can't be read, and are left out: {}", ToString(content.error()));
    return 0;
  }
  size_t at = 0;
  while (content->size() - at >= kHeader) {
    uint32_t length;
    uint64_t sum;
    std::memcpy(&length, content->data() + at, sizeof length);
    std::memcpy(&sum, content->data() + at + sizeof length, sizeof sum);
    if (length > kMaxEvent || length > content->size() - at - kHeader) break;
    std::string_view bytes(content->data() + at + kHeader, length);
    auto event = std::make_shared<pb::Event>();
    if (sum != Checksum(bytes, length) || !event->ParseFromArray(bytes.data(), static_cast<int>(length))) break;
    events->push_back(std::move(event));
    at += kHeader + length;
  }
  if (at < content->size()) LogWarning("{} is damaged at byte {}: later events are left out", path, at);
  return at;
}

std::vector<std::shared_ptr<const pb::Event>> JournalFile::Load() {
  std::vector<std::shared_ptr<const pb::Event>> events;
  was_rotated_ = Read(path_ + ".old", &events) > 0;
  size_ = Read(path_, &events);
  return events;
}

Status JournalFile::Write(std::string_view bytes) {
  if (file_ && size_ >= max_) {
    file_.reset();
    TRY(files_.Rename(path_, path_ + ".old"));
    size_ = 0;
  }
  if (!file_) {
    TRY_ASSIGN(bool there, files_.Exists(path_));
    TRY_ASSIGN(file_, files_.Open(path_, there ? Files::Mode::kReadWrite : Files::Mode::kCreate));
    TRY(file_->Truncate(size_));
  }
  TRY(file_->Write(size_, {reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()}));
  size_ += bytes.size();
  return {};
}

void JournalFile::Clear() {
  file_.reset();
  size_ = 0;
  for (const std::string& path : {path_ + ".old", path_}) (void)files_.Unlink(path);
}

void JournalFile::Append(const std::vector<std::shared_ptr<const pb::Event>>& events) {
  std::string bytes;
  for (const auto& event : events) AppendFrame(*event, &bytes);
  Status written = Write(bytes);
  if (!written && !failed_)
    LogWarning("events can't be saved, and are kept in memory only: {}", ToString(written.error()));
  failed_ = !written;
}

}  // namespace shoal::meta
