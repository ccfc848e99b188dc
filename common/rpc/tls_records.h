// The records of an encrypted connection: TLS 1.3's (RFC 8446, section 5), with AES-128-GCM.
//
// OpenSSL makes the handshake (tls_handshake.h) and gives its keys; the records are made here, so that payloads are
// encrypted from where they lie into what is sent, and decrypted from what was received to where they belong, without a
// copy.
#pragma once

#include <openssl/evp.h>

#include <array>
#include <memory>
#include <span>
#include <string_view>
#include <utility>

#include "common/base/buffer.h"
#include "common/base/result.h"

namespace shoal::rpc_internal {

inline constexpr size_t kMaxContent = 16 << 10;  // bytes of one record
inline constexpr size_t kRecordHeader = 5;
inline constexpr size_t kRecordExtra = kRecordHeader + 1 + 16;  // header, type, tag: what a record has besides
inline constexpr uint8_t kAlertRecord = 21, kHandshakeRecord = 22, kDataRecord = 23;

// What TLS's key schedule makes the keys of one direction from.
using TrafficSecret = std::array<uint8_t, 32>;

// The keys of one direction, and the number of its next record. Belongs to a writer or a reader.
class RecordKeys {
 public:
  RecordKeys(const TrafficSecret& secret, bool encrypt);
  ~RecordKeys();
  // Gets ready for the next record, whose header is authenticated with it.
  void Begin(const uint8_t* header);
  // Goes on to the next secret (section 7.2), from the next record on.
  void Update();
  EVP_CIPHER_CTX* cipher() const { return cipher_.get(); }
  uint64_t records() const { return records_; }  // with the present keys

 private:
  struct Free {
    void operator()(EVP_CIPHER_CTX* cipher) const { EVP_CIPHER_CTX_free(cipher); }
  };
  void Use();

  TrafficSecret secret_;
  const bool encrypt_;
  std::unique_ptr<EVP_CIPHER_CTX, Free> cipher_;
  std::array<uint8_t, 12> iv_{};
  uint64_t records_ = 0;
};

// Encrypts. Owner: a connection; on its loop. No errors: AES does not fail.
class RecordWriter {
 public:
  // New keys after so many records: 64 GiB of full ones, far below what AES-GCM allows (section 5.5).
  static constexpr uint64_t kRecordsPerKey = 1 << 22;

  explicit RecordWriter(const TrafficSecret& secret, uint64_t records_per_key = kRecordsPerKey)
      : keys_(secret, true), records_per_key_(records_per_key) {}

  // Room that this many bytes of content take at most.
  static size_t Room(size_t content);
  // Begins a record at `out` that will have `size` bytes (1 to kMaxContent) of content. Add them with Add; End returns
  // where the next one begins.
  void Begin(uint8_t* out, size_t size, uint8_t type = kDataRecord);
  void Add(const uint8_t* data, size_t size);
  uint8_t* End();
  // The next record gets new keys: the other end has asked for it.
  void UpdateSoon() { update_ = true; }

 private:
  void Encrypt();

  RecordKeys keys_;
  const uint64_t records_per_key_;
  bool update_ = false;
  uint8_t type_ = 0;
  // Of the record under way: [plain_, at_) is copied, and to be encrypted where it is.
  uint8_t *plain_ = nullptr, *at_ = nullptr;
};

// Decrypts. Owner: a connection; on its loop.
class RecordReader {
 public:
  // `received`: what had come behind the handshake.
  RecordReader(const TrafficSecret& secret, std::string_view received);

  // Where the next bytes from the network go; `much`: a large payload is expected. Then tell how many came.
  std::span<uint8_t> Room(bool much);
  void Received(size_t size) { end_ += size; }
  // Decrypts what has come, as far as it is whole, to `to`. 0: more must come, or ended(). Errors: kBadMessage,
  // kChecksumMismatch (somebody has changed it, or the key is another one).
  Result<size_t> Open(uint8_t* to, size_t size);
  // The other end has said that nothing more will come.
  bool ended() const { return ended_; }
  // Part of a record is here.
  bool partial() const { return end_ > begin_; }
  // Whether the other end has asked for new keys in the other direction since the last call.
  bool TakeUpdateRequest() { return std::exchange(update_request_, false); }

 private:
  size_t TakeRest(uint8_t* to, size_t size);
  bool Decrypt(const uint8_t* record, size_t content, uint8_t* to, size_t room, uint8_t* type);
  Status Control(uint8_t type, std::string_view content);

  RecordKeys keys_;
  Buffer raw_;  // as received: [begin_, end_) is not yet decrypted
  size_t begin_ = 0, end_ = 0;
  Buffer rest_;  // of a record that was larger than the room for it, from rest_begin_ on
  size_t rest_begin_ = 0;
  bool ended_ = false, update_request_ = false;
};

}  // namespace shoal::rpc_internal
