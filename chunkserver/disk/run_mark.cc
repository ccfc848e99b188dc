#include "chunkserver/disk/run_mark.h"

#include <fmt/format.h>

#include <random>
#include <sstream>

#include "common/base/log.h"

namespace shoal {
namespace {

constexpr char kRunFile[] = "run";

uint64_t NewRunNumber() {
  std::random_device random;
  return (uint64_t{random()} << 32 | random()) | 1;
}

// Durably removes DIR/run. The next startup then finds no record of a clean stop, just as if the file said "open".
Status RemoveMark(Files& files, const std::string& directory) {
  for (const char* name : {"run.new", kRunFile}) {
    Status gone = files.Unlink(directory + "/" + name);
    if (!gone && gone.error().code != ErrorCode::kNotFound) return gone;
  }
  return files.SyncDirectory(directory);
}

}  // namespace

std::string RunMark::Encode() const {
  return fmt::format("shoal run\nformat 1\nrun {:x}\n{}\n{}{}", run, clean ? "clean" : "open",
                     history ? "history\n" : "", index ? fmt::format("index {:x}\n", index) : "");
}

Result<RunMark> RunMark::Decode(const std::string& text) {
  std::istringstream in(text);
  std::string title, format_word, run_word, state;
  int format = 0;
  RunMark mark;
  std::getline(in, title);
  in >> format_word >> format >> run_word >> std::hex >> mark.run >> state;
  mark.clean = state == "clean";
  bool good = in && title == "shoal run" && format_word == "format" && format == 1 && run_word == "run" &&
              mark.run != 0 && (mark.clean || state == "open");
  if (!good) return Fail(ErrorCode::kCorrupt, "it is not a valid run file");
  std::string word;
  mark.history = static_cast<bool>(in >> word);
  if (!(in >> word >> mark.index) || word != "index") mark.index = 0;
  return mark;
}

Result<RunMark> ReadRunMark(Files& files, const std::string& directory) {
  TRY_ASSIGN(const std::string text, ReadSmallFile(files, directory + "/" + kRunFile, 4096));
  return RunMark::Decode(text);
}

// A missing or unreadable DIR/run is treated like an unclean stop.
RunMark NextRun(Files& files, const std::string& directory, bool believe) {
  auto before = ReadRunMark(files, directory);
  if (before && before->history && !believe) before->clean = false;
  if (!before && before.error().code != ErrorCode::kNotFound)
    LogWarning("{}/{}: {}", directory, kRunFile, before.error().message);
  RunMark now;
  now.run = before && before->clean ? before->run : NewRunNumber();
  now.index = before && before->index ? before->index : NewRunNumber();
  now.clean = before && before->clean;
  now.history = !before || before->history;
  return now;
}

Result<RunMark> BeginRun(Files& files, const std::string& directory, bool believe) {
  const RunMark now = NextRun(files, directory, believe);
  Status marked = ReplaceFile(files, directory, kRunFile, RunMark{.run = now.run, .index = now.index}.Encode());
  if (!marked && marked.error().code == ErrorCode::kNoSpace) {  // start anyway, so that the replicas can be read
    LogWarning("{} is too full to write {}: the next start will treat this one as killed", directory, kRunFile);
    marked = RemoveMark(files, directory);
  }
  TRY(std::move(marked));
  return now;
}

Status EndRunCleanly(Files& files, const std::string& directory, uint64_t run, uint64_t index) {
  return ReplaceFile(files, directory, kRunFile, RunMark{run, true, true, index}.Encode());
}

}  // namespace shoal
