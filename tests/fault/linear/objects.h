// What callers do things to: two names, and a small file. Each knows how a right file system behaves.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <vector>

#include "tests/fault/linear/history.h"

namespace shoal::test {

// One object of one round. Callers on several mounts do one thing to it at a time each, at random. Do is called by many
// threads, all else by one.
class Object {
 public:
  virtual ~Object() = default;
  // One call through a mount, recorded. `reads`: nothing that the mount's process would take with it to its grave.
  // False: its outcome is not known.
  bool Do(const std::string& mount, int who, bool reads, std::mt19937_64& random);
  // "" if what was seen is linearizable; else all of it.
  std::string Check() const;
  size_t size() const { return calls_.size(); }

 protected:
  explicit Object(std::string name) : name_(std::move(name)) {}
  virtual bool Takes(int /*who*/) const { return true; }
  // Chooses a call and fills what, on and value.
  virtual void Choose(bool reads, std::mt19937_64& random, Call* call) const = 0;
  // Does it; false: its outcome is not known.
  virtual bool Act(const std::string& mount, Call* call) = 0;
  virtual int64_t Model(const Call& call, State* state) const = 0;
  virtual std::string Words(const Call& call) const = 0;

  const std::string name_;
  State first_{};

 private:
  static constexpr size_t kMost = 56;
  mutable std::mutex mutex_;
  std::vector<Call> calls_;
  std::atomic<size_t> begun_{0};
};

// Two names in a directory, which are made, removed, looked up and renamed to each other.
std::unique_ptr<Object> NamePair(const std::string& name);
// A file of a few words far apart, its size and its mode. Made through `mount`. Only one caller of each mount does
// anything to it: while one writes, the kernel tells others on the same mount the size of before, and the bytes of
// afterwards (docs/reference/posix.md). `cut`: it is truncated, and its words are left alone: a read that meets a
// truncation may find zeros, on local file systems, too.
std::unique_ptr<Object> SmallFile(const std::string& mount, const std::string& name, bool cut);

}  // namespace shoal::test
