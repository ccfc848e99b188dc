// ColdActor: a workload whose files stay unchanged for long enough to be erasure-coded.
#pragma once

#include "tests/fault/actors.h"

namespace shoal::test {

// Keeps reading a few files and comparing them with a copy in memory, and now and then writes or truncates one. Closes
// each file after each use, so that it can be erasure-coded. Verify fails if no change has ever hit a coded chunk.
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
  // Opens `file`, runs `work`, and closes the file. Returns the first error, or "".
  std::string Visit(File& file, const std::function<std::string()>& work);

  const Cluster& cluster_;
  FileMaker maker_;
  std::vector<File> files_;
  int thaws_ = 0;
  Clock::time_point next_change_{};
};

}  // namespace shoal::test
