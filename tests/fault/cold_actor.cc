#include "tests/fault/cold_actor.h"

#include <algorithm>
#include <cstdio>

namespace shoal::test {
namespace {

constexpr int kColdFiles = 4;
constexpr size_t kColdBytes = 2 << 20;  // the smallest file size; files are up to about twice as large
constexpr Milliseconds kBetweenChanges(700);

}  // namespace

ColdActor::ColdActor(const Cluster& cluster, std::string name, uint64_t seed, FileMaker maker)
    : Actor(std::move(name), seed), cluster_(cluster), maker_(maker), files_(kColdFiles) {
  int number = 0;
  for (File& file : files_) {
    file.name = this->name() + "-" + std::to_string(++number);
    file.model = Bytes(kColdBytes + Below(kColdBytes));
    file.handle = maker(cluster, file.name);
    const std::string error = Visit(file, [&] {
      const std::string failed = file.handle->Write(file.model, 0);
      return failed.empty() ? file.handle->Sync(false) : failed;
    });
    if (!error.empty()) Broken(error);
  }
}

bool ColdActor::IsCoded(const File& file) const {
  const Outcome said =
      RunProgram({Program("shoal"), "stat", "shoal:/" + file.name, "--json", "--config", cluster_.config()});
  return said.out.contains("\"part\"");
}

std::string ColdActor::Visit(File& file, const std::function<std::string()>& work) {
  std::string error = Call([&] { return file.handle->Open(false); });
  if (error.empty()) error = Call(work);
  if (error.empty()) error = Call([&] { return file.handle->Close(); });
  return error.empty() ? error : file.name + ": " + error;
}

std::string ColdActor::Change(File& file) {
  if (Below(4) == 0) {
    file.model.resize(kColdBytes + Below(kColdBytes));
    return file.handle->Truncate(file.model.size());
  }
  const size_t offset = Below(2 * kColdBytes);
  const std::string bytes = Bytes(1 + Below(100'000));
  file.model.resize(std::max(file.model.size(), offset + bytes.size()));
  file.model.replace(offset, bytes.size(), bytes);
  return file.handle->Write(bytes, offset);
}

std::string ColdActor::Compare(File& file, size_t offset, size_t size) {
  return Visit(file, [&] {
    std::string bytes;
    std::string error = file.handle->Read(offset, size, &bytes);
    if (!error.empty() || bytes == file.model.substr(offset, size)) return error;
    return "wrong bytes in " + std::to_string(size) + " at " + std::to_string(offset);
  });
}

void ColdActor::Round() {
  File& file = files_[Below(files_.size())];
  std::string error = Compare(file, Below(file.model.size()), 1 + Below(300'000));
  if (error.empty() && Clock::now() >= next_change_) {
    thaws_ += IsCoded(file) ? 1 : 0;
    error = Visit(file, [&] { return Change(file); });
    next_change_ = Clock::now() + kBetweenChanges;
  }
  if (!error.empty()) Broken(error);
}

std::string ColdActor::Verify() {
  printf("%s: %d changes of coded chunks\n", name().c_str(), thaws_);
  for (File& file : files_) {
    file.handle = maker_(cluster_, file.name);
    if (std::string error = Compare(file, 0, file.model.size() + 1); !error.empty()) return error;
  }
  return thaws_ > 0 ? "" : name() + " never changed a coded chunk";
}

}  // namespace shoal::test
