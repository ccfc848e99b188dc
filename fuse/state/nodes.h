// By which numbers the kernel knows inodes, and how often it was told of each.
#pragma once

#include <algorithm>
#include <cstdint>
#include <random>
#include <unordered_map>
#include <vector>

#include "common/base/ids.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// The kernel's number of an inode is the inode's own, unless that was made anew: the kernel knows a directory at one
// place only, and sometimes can't take it from there when another mount has moved it; by a new number it is another
// directory.
//
// It says how many of the answers that named a number it forgets; another may just have reached it. Only when none is
// left does it know nothing of the inode any more. Owner: MountFs; on the mount's loop. No errors.
class Nodes {
 public:
  explicit Nodes(Ledger& ledger) : ledger_(ledger) {}
  void Inherit() {
    for (Record& record : ledger_.Inherit(RecordKind::kNumbering)) {
      if (record.body<Numbering>().next < next_) continue;
      next_ = record.body<Numbering>().next;
      mount_ = record.body<Numbering>().generation;
      numbering_ = std::move(record);
    }
    for (Record& record : ledger_.Inherit(RecordKind::kNode)) {
      Saved& saved = record.body<Saved>();
      if (saved.number >= kNew) inodes_[saved.number] = InodeId(saved.inode);
      counts_[saved.number] = {saved.count, std::move(record)};
    }
    for (const auto& [number, inode] : inodes_) renumbered_[inode].push_back(number);
    for (auto& [inode, numbers] : renumbered_) {
      if (IsTold(inode.value)) numbers.push_back(inode.value);
      std::ranges::sort(numbers);
    }
  }

  // Call if the worker before has crashed. It may have counted an answer that it never gave, or missed a FORGET.
  void MarkInexact() {
    for (auto& [number, count] : counts_) count.record.body<Saved>().inexact = 1;
  }

  // The newest.
  uint64_t NumberOf(InodeId inode) const {
    auto it = renumbered_.find(inode);
    return it == renumbered_.end() ? inode.value : it->second.back();
  }
  InodeId InodeOf(uint64_t number) const {
    auto it = number < kNew ? inodes_.end() : inodes_.find(number);
    return it == inodes_.end() ? InodeId(number) : it->second;
  }
  std::vector<uint64_t> NumbersOf(InodeId inode) const {
    auto it = renumbered_.find(inode);
    return it == renumbered_.end() ? std::vector{inode.value} : it->second;
  }
  // With it a number stands in file handles, which outlive the mount. Those of inodes are never used twice; the others
  // mean something else in each mount. The kernel wants 0 for the root (fuse_lookup_name() in its fs/fuse/dir.c).
  uint64_t GenerationOf(uint64_t number) const { return number == 1 ? 0 : number < kNew ? 1 : mount_; }
  // The kernel has several caches of it, which know nothing of each other: it had better keep nothing in them.
  bool Several(InodeId inode) const {
    if (renumbered_.empty()) return false;
    auto it = renumbered_.find(inode);
    return it != renumbered_.end() && it->second.size() > 1;
  }
  void Renumber(InodeId inode) {
    auto& numbers = renumbered_.try_emplace(inode, std::vector{inode.value}).first->second;
    numbers.push_back(next_);
    inodes_[next_++] = inode;
    numbering_ = ledger_.Put(RecordKind::kNumbering, Numbering{mount_, next_});
  }

  // Before the answer, so that a successor never counts too few. One that fails is undone by Forget.
  void Told(uint64_t number) {
    Count& count = counts_[number];
    if (count.value == 0) count.record = ledger_.Put(RecordKind::kNode, Saved{number, InodeOf(number).value, 1, 0});
    count.Set(count.value + 1);
  }
  // False: the kernel may have forgotten it although IsTold.
  bool IsExact(uint64_t number) const {
    const auto told = counts_.find(number);
    return told == counts_.end() || !told->second.record || told->second.record.body<Saved>().inexact == 0;
  }
  std::vector<uint64_t> AllTold() const {
    std::vector<uint64_t> numbers;
    numbers.reserve(counts_.size());
    for (const auto& [number, count] : counts_) numbers.push_back(number);
    return numbers;
  }
  bool IsTold(uint64_t number) const { return counts_.contains(number); }  // and has not forgotten it
  bool Knows(InodeId inode) const { return counts_.contains(inode.value) || renumbered_.contains(inode); }
  // True: it does not know this number any more.
  bool Forget(uint64_t number, uint64_t count) {
    auto told = counts_.find(number);
    if (told != counts_.end() && told->second.value > count) {
      told->second.Set(told->second.value - count);
      return false;
    }
    if (told != counts_.end()) counts_.erase(told);
    auto it = renumbered_.find(InodeOf(number));
    if (it == renumbered_.end()) return true;
    std::erase_if(it->second, [this](uint64_t one) {
      if (counts_.contains(one)) return false;  // else it is this one, or its answer did not reach the kernel
      inodes_.erase(one);
      return true;
    });
    if (it->second.empty()) renumbered_.erase(it);
    return true;
  }

 private:
  static constexpr uint64_t kNew = 0xffffull << 48;  // no inode has such a number: its top 16 bits are the incarnation

  struct Numbering {
    uint64_t generation, next;
  };
  struct Saved {
    uint64_t number, inode;
    uint64_t count : 63, inexact : 1;
  };
  struct Count {
    uint64_t value = 0;
    Record record;
    void Set(uint64_t now) {
      value = now;
      if (record) record.body<Saved>().count = now;
    }
  };

  Ledger& ledger_;
  Record numbering_;
  std::unordered_map<uint64_t, Count> counts_;  // by number
  // The numbers that the kernel may know, the newest last.
  std::unordered_map<InodeId, std::vector<uint64_t>> renumbered_;
  std::unordered_map<uint64_t, InodeId> inodes_;  // by new number
  uint64_t next_ = kNew;
  uint64_t mount_ = std::random_device()() | 2u;
};

}  // namespace shoal::fuse
