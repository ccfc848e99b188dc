// CpReport: what `shoal cp` prints while it copies.
#pragma once

#include <chrono>
#include <thread>

#include "client/trees/copier.h"
#include "tools/cli/files/file_command.h"

namespace shoal::cli {

// Prints the errors, the --verbose lines and the progress of `shoal cp`. Owner: the command.
class CpReport final : public trees::CopyListener {
 public:
  CpReport(FileCommand& run, bool verbose) : run_(run), verbose_(verbose) {}

  void Failed(const std::string& path, const Error& error) override { run_.Complain(path, error.code, error.message); }
  void Copied(const Where& from, const Where& to) override;
  // Returns a thread that shows the progress on the terminal, if there is one, until the thread is destroyed. `copier`
  // must outlive it.
  std::jthread ShowProgress(const trees::Copier& copier);

 private:
  std::string ProgressText(const trees::CopyProgress& now) const;

  FileCommand& run_;
  const bool verbose_;
  const std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
};

}  // namespace shoal::cli
