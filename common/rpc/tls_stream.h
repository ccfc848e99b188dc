// TlsStream: encrypts and decrypts a TLS connection after its handshake. SSL_read and SSL_write work on memory buffers
// instead of the socket, so that one system call can carry many records.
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

// Returns the text of OpenSSL's last error on this thread, and clears the thread's error queue.
std::string TakeSslError();

// Converts between plaintext and TLS records in memory; the caller does the socket I/O. After an error, only TakeOutput
// is still useful: it returns the TLS alert to send to the peer.
//
// Owned by a connection, and used on its event loop.
class TlsStream {
 public:
  // The sending key is updated after this many records. With full records that is 64 GiB, far below what AES-GCM allows
  // for one key (RFC 8446, section 5.5).
  static constexpr uint64_t kRecordsPerKey = 1 << 22;

  // Creates a stream from `ssl`, whose handshake is complete. `received` holds the bytes that were already read from
  // the socket after the end of the handshake.
  static Result<std::unique_ptr<TlsStream>> Make(Ssl ssl, std::string_view received,
                                                 uint64_t records_per_key = kRecordsPerKey);

  // Encrypts the concatenation of `pieces`, so small pieces share a record. TakeOutput returns the result.
  Status Write(std::span<const std::span<const uint8_t>> pieces);
  // Appends a close_notify alert to the output, which tells the peer that no more data follows. Does nothing after an
  // error.
  void End();
  Buffer TakeOutput();

  // Returns the buffer into which the caller reads the next bytes from the socket, before it calls Received. Requires
  // that Read has returned 0. Set `much` if a large payload is expected, to get a larger buffer.
  std::span<uint8_t> Room(bool much);
  void Received(size_t size) { end_ += size; }
  // Decrypts up to `size` received bytes into `to`, and returns their number. Returns 0 if more input is needed or the
  // stream has ended(). Fails with kBadMessage if a record was altered in transit, in either direction.
  Result<size_t> Read(uint8_t* to, size_t size);
  // Returns whether the peer has sent close_notify, so that no more data will arrive.
  bool ended() const { return ended_; }
  // Returns whether an incomplete record has been received.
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
  Buffer in_;  // received ciphertext; OpenSSL has not read [begin_, end_) yet
  size_t begin_ = 0, end_ = 0;
  Buffer out_;
  size_t written_ = 0;  // bytes of out_ that are filled
  bool partial_ = false, ended_ = false, failed_ = false;
  Ssl ssl_;
};

}  // namespace shoal::rpc_internal
