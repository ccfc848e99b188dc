// ColdActor: files that rest long enough to be erasure coded.
#pragma once

#include "tests/fault/actors.h"

namespace shoal::test {

// Reads a few files against a model, and now and then writes or cuts one. Each is closed in between. Verify fails if no
// change has met a coded chunk.
class ColdActor : public Actor {
 public:
  ColdActor(const Cluster& cluster, std::string name, uint64_t seed, FileMaker maker);
  ~ColdActor() override { Stop(); }
  std::string Verify() override;

 protected:
  void Round() override;

 private:
  struct File {
    std::string name, model;
    std::unique_ptr<OpenFile> handle;
  };

  bool IsCoded(const File& file) const;
  std::string Change(File& file);
  std::string Compare(File& file, size_t offset, size_t size);
  // Opens it for `work`.
  std::string Visit(File& file, const std::function<std::string()>& work);

  const Cluster& cluster_;
  FileMaker maker_;
  std::vector<File> files_;
  int thaws_ = 0;
  Clock::time_point next_change_{};
};

}  // namespace shoal::test
