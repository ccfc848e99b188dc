// MemoryParts: an erasure-coded chunk in memory, whose parts a test can corrupt or make fail.
#pragma once

#include <map>
#include <random>
#include <set>

#include "common/base/checksum.h"
#include "common/erasure/codec.h"
#include "common/erasure/part_source.h"

namespace shoal {

// A PartSource that serves a random chunk's parts from memory. Concurrent reads complete on `loop` in random order.
// Tests inject faults by changing the fields between reads.
struct MemoryParts : PartSource {
  struct Part {
    std::string bytes;
    std::vector<uint64_t> sums;
    Standing standing = Standing::kGood;
    ErrorCode error = ErrorCode::kOk;
    bool silent = false;  // if set, reads of this part block until `released` is woken
    bool cuts_answers = false;

    // Recomputes the part's checksums from its bytes, so that they no longer reveal any corruption.
    void Bless() {
      static const std::string kHole(kBlockSize, '\0');
      sums.clear();
      for (size_t at = 0; at < bytes.size(); at += kBlockSize)
        sums.push_back(bytes.compare(at, kBlockSize, kHole) == 0 ? 0 : BlockChecksum(&bytes[at], kBlockSize));
    }
    void Flip(uint32_t block) { bytes[size_t{block} * kBlockSize + 3] ^= 0x10; }
  };

  MemoryParts(EventLoop& on, Shape shape, uint32_t blocks, uint32_t holes_percent, uint64_t seed)
      : loop(on), released(on), random(seed), chunk(MakeChunk(blocks, holes_percent)), stripe(MakeStripe(shape)) {
    const size_t size = size_t{stripe.rows()} * kBlockSize;
    chunk.bytes.resize(size * shape.k + kMaxIo);
    std::vector<const uint8_t*> inputs;
    for (uint32_t number = 1; stripe.HasPart(number); ++number) {
      Part& part = parts[number];
      if (stripe.IsParity(number)) {
        part.bytes.resize(size);
        Codec::ForParity(shape, number).Compute(inputs, {reinterpret_cast<uint8_t*>(part.bytes.data()), size});
        part.bytes += TailOf(chunk.sums).view();
      } else {
        part.bytes = chunk.bytes.substr((number - 1) * size, size);
        part.bytes.resize(size + size_t{stripe.tail_blocks()} * kBlockSize);
        inputs.push_back(reinterpret_cast<const uint8_t*>(part.bytes.data()));
      }
      part.Bless();
    }
    chunk.sums.resize(chunk.bytes.size() / kBlockSize);
  }

  Standing StandingOf(uint32_t part) const override { return parts.at(part).standing; }
  void NoteWrong(PartRange range) override { blamed.insert(range.part); }

  Task<Result<PartBlocks>> Read(PartRange range) override {
    CO_TRY(co_await Reach(range.part));
    const Part& part = parts.at(range.part);
    CHECK(range.count > 0 && range.end() <= part.sums.size());
    for (size_t i = range.first; verifies && i < range.end(); ++i) {
      if (part.sums[i] != 0 && part.sums[i] != BlockChecksum(&part.bytes[i * kBlockSize], kBlockSize))
        co_return Fail(ErrorCode::kCorrupt);
    }
    PartBlocks blocks;
    const size_t size = size_t{range.count} * kBlockSize - part.cuts_answers;
    blocks.data = Buffer::CopyOf(std::string_view(part.bytes).substr(size_t{range.first} * kBlockSize, size));
    blocks.checksums.assign(part.sums.begin() + range.first, part.sums.begin() + range.end());
    last_sent = blocks.data.data();
    co_return blocks;
  }

  Task<Result<std::vector<uint64_t>>> ReadTable(uint32_t part) override {
    CO_TRY(co_await Reach(part));
    co_return parts.at(part).sums;
  }

  EventLoop& loop;
  WaitList released;
  std::mt19937_64 random;
  Part chunk;  // the original content before coding, padded with zeros
  Stripe stripe;
  std::map<uint32_t, Part> parts;
  // If set, Read fails with kCorrupt on a checksum mismatch, as a chunkserver does when another chunkserver reads from
  // it.
  bool verifies = false;
  std::set<uint32_t> blamed;
  size_t requests = 0, first_round = 0;  // the number of all requests, and of those made before the first reply
  const uint8_t* last_sent = nullptr;

 private:
  Part MakeChunk(uint32_t blocks, uint32_t holes_percent) {
    Part made;
    made.bytes.resize(size_t{blocks} * kBlockSize);
    for (size_t block = 0; block < blocks; ++block) {
      if (block + 1 < blocks && random() % 100 < holes_percent) continue;
      char* bytes = &made.bytes[block * kBlockSize];
      for (uint64_t at = 0, word = random() | 1; at < kBlockSize; at += sizeof word, word *= 0x9e3779b97f4a7c15)
        std::memcpy(bytes + at, &word, sizeof word);
    }
    made.Bless();
    return made;
  }

  Stripe MakeStripe(Shape shape) const {
    pb::Coding coding;
    coding.set_matrix(kCauchyMatrix);
    coding.set_k(shape.k);
    coding.set_m(shape.m);
    coding.set_blocks(static_cast<uint32_t>(chunk.sums.size()));
    coding.set_table_digest(TableDigest(chunk.sums));
    return Stripe::Of(coding).value();
  }

  Task<Status> Reach(uint32_t number) {
    const Part& part = parts.at(number);
    CHECK(part.standing != Standing::kGone);
    ++requests;
    if (part.silent) co_await released.Wait();
    for (uint64_t turns = random() % 3 + (part.error == ErrorCode::kOk); turns > 0; --turns) co_await loop.Yield();
    if (first_round == 0) first_round = requests;
    if (part.error != ErrorCode::kOk) co_return Fail(part.error);
    co_return Status();
  }
};

}  // namespace shoal
