// An encrypted connection after its handshake: SSL_read and SSL_write over buffers, so that one system call carries
// many records.
#pragma once

#include <memory>
#include <span>
#include <string_view>

#include "common/base/buffer.h"
#include "common/base/result.h"

struct ssl_st;

namespace shoal::rpc_internal {

struct FreeSsl {
  void operator()(ssl_st* ssl) const;
};
using Ssl = std::unique_ptr<ssl_st, FreeSsl>;

// What OpenSSL has last failed with on this thread. Empties its queue of errors.
std::string TakeSslError();

// Does no input and output itself. After an error only TakeOutput is of use: it has the alert for the other end.
// Owner: a connection; on its loop.
class TlsStream {
 public:
  // New keys after so many records: 64 GiB of full ones, far below what AES-GCM allows (RFC 8446, section 5.5).
  static constexpr uint64_t kRecordsPerKey = 1 << 22;

  // `received`: what has come behind the handshake.
  static Result<std::unique_ptr<TlsStream>> Make(Ssl ssl, std::string_view received,
                                                 uint64_t records_per_key = kRecordsPerKey);

  // Encrypts the pieces as one run of bytes; small ones share a record.
  Status Write(std::span<const std::span<const uint8_t>> pieces);
  // Says that nothing more will come. Does nothing after an error.
  void End();
  Buffer TakeOutput();

  // Where the next bytes from the network go, once Read has given 0. `much`: a large payload is expected.
  std::span<uint8_t> Room(bool much);
  void Received(size_t size) { end_ += size; }
  // Decrypts what has come. 0: more must come, or ended(). kBadMessage: somebody has changed a record, in either
  // direction.
  Result<size_t> Read(uint8_t* to, size_t size);
  // The other end has said that nothing more will come.
  bool ended() const { return ended_; }
  // Part of a record is here.
  bool partial() const { return partial_; }

 private:
  friend struct StreamBio;
  TlsStream(Ssl ssl, std::string_view received, uint64_t records_per_key);
  Status WriteRecord(std::span<const uint8_t> content);
  void KeepBuffers(bool keep);
  void Reserve(size_t more);
  std::unexpected<Error> Failed();

  const uint64_t records_per_key_;
  uint64_t records_ = 0;
  Buffer in_;  // OpenSSL has not taken [begin_, end_) yet
  size_t begin_ = 0, end_ = 0;
  Buffer out_;
  size_t written_ = 0;  // of out_
  bool partial_ = false, ended_ = false, failed_ = false;
  Ssl ssl_;
};

}  // namespace shoal::rpc_internal
