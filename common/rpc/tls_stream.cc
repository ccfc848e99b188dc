#include "common/rpc/tls_stream.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>

#include "common/rpc/openssl_call.h"

namespace shoal::rpc_internal {
namespace {

constexpr size_t kRecordContent = SSL3_RT_MAX_PLAIN_LENGTH;
constexpr size_t kRecordOverhead = 22;  // bytes per TLS record for its header, content type and AES-GCM tag
constexpr size_t kSmallInput = 4 << 10, kUsualInput = 32 << 10, kLargeInput = 512 << 10;

// Copies in steps of 128 bytes instead of with one memcpy. TLS records lie at unaligned addresses, and for those the
// `rep movsb` that glibc uses for large copies is slow on AMD's Zen 3.
void CopyRecord(const char* from, size_t size, char* to) {
  constexpr size_t kStep = 128;
  for (; size >= kStep; size -= kStep, from += kStep, to += kStep) std::memcpy(to, from, kStep);
  std::copy_n(from, size, to);
}

}  // namespace

void FreeSsl::operator()(ssl_st* ssl) const {
  const OpenSslCall call;
  SSL_free(ssl);
}

std::string TakeSslError() {
  const OpenSslCall call;
  char text[256] = "the connection ended";
  if (const unsigned long error = ERR_peek_last_error()) ERR_error_string_n(error, text, sizeof text);
  ERR_clear_error();
  return text;
}

// A custom BIO (BIO_meth_new(3)) through which OpenSSL reads and writes the TlsStream's buffers instead of a socket. It
// copies each record once. Letting OpenSSL read ahead into a large buffer of its own would cost more, because OpenSSL
// moves all unread bytes to the front for each record (ssl3_read_n).
struct StreamBio {
  static TlsStream& Of(BIO* bio) { return *static_cast<TlsStream*>(BIO_get_data(bio)); }

  static int Write(BIO* bio, const char* bytes, int size) {
    TlsStream& stream = Of(bio);
    stream.Reserve(size);
    CopyRecord(bytes, size, reinterpret_cast<char*>(stream.out_.mutable_data()) + stream.written_);
    stream.written_ += size;
    return size;
  }

  static int Read(BIO* bio, char* to, int size) {
    TlsStream& stream = Of(bio);
    BIO_clear_retry_flags(bio);
    const size_t n = std::min<size_t>(stream.end_ - stream.begin_, size);
    CopyRecord(stream.in_.view().data() + stream.begin_, n, to);
    stream.begin_ += n;
    stream.partial_ |= n > 0;
    if (n > 0) return static_cast<int>(n);
    BIO_set_retry_read(bio);
    return -1;
  }

  static long Control(BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH; }

  // Creates a BIO of this type. Returns null if memory runs out.
  static BIO* New() {
    static BIO_METHOD* const method = [] {
      BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "shoal");
      const bool good = made && BIO_meth_set_write(made, Write) == 1 && BIO_meth_set_read(made, Read) == 1 &&
                        BIO_meth_set_ctrl(made, Control) == 1;
      return good ? made : nullptr;
    }();
    return method ? BIO_new(method) : nullptr;
  }
};

TlsStream::TlsStream(Ssl ssl, std::string_view received, uint64_t records_per_key)
    : records_per_key_(records_per_key), in_(Buffer::CopyOf(received)), end_(received.size()), ssl_(std::move(ssl)) {}

Result<std::unique_ptr<TlsStream>> TlsStream::Make(Ssl ssl, std::string_view received, uint64_t records_per_key) {
  const OpenSslCall call;
  std::unique_ptr<TlsStream> stream(new TlsStream(std::move(ssl), received, records_per_key));
  BIO* bio = StreamBio::New();
  if (!bio) return Fail(ErrorCode::kOverloaded, "TLS: " + TakeSslError());
  BIO_set_data(bio, stream.get());
  BIO_set_init(bio, 1);
  SSL_set_bio(stream->ssl_.get(), bio, bio);
  return stream;
}

// Sets whether OpenSSL keeps its buffers after a record. A server has thousands of idle connections, so the buffers are
// kept only when more records will follow at once.
void TlsStream::KeepBuffers(bool keep) {
  if (keep) SSL_clear_mode(ssl_.get(), SSL_MODE_RELEASE_BUFFERS);
  else SSL_set_mode(ssl_.get(), SSL_MODE_RELEASE_BUFFERS);
}

std::unexpected<Error> TlsStream::Failed() {
  failed_ = true;
  return Fail(ErrorCode::kBadMessage, "an encrypted record was changed on its way, or refused: " + TakeSslError());
}

// ---- writing ----

void TlsStream::Reserve(size_t more) {
  if (written_ + more <= out_.size()) return;
  Buffer larger = Buffer::Allocate(2 * written_ + more);
  std::copy_n(out_.data(), written_, larger.mutable_data());
  out_ = std::move(larger);
}

Status TlsStream::WriteRecord(std::span<const uint8_t> content) {
  if (++records_ % records_per_key_ == 0 && SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) != 1)
    return Failed();
  return SSL_write(ssl_.get(), content.data(), static_cast<int>(content.size())) > 0 ? Status() : Failed();
}

Status TlsStream::Write(std::span<const std::span<const uint8_t>> pieces) {
  const OpenSslCall call;
  size_t left = 0;
  for (const auto& piece : pieces) left += piece.size();
  Reserve(left + (left / kRecordContent + 1) * kRecordOverhead);
  std::array<uint8_t, kRecordContent> gathered;
  size_t have = 0;
  for (std::span<const uint8_t> piece : pieces) {
    while (!piece.empty()) {
      const size_t record = std::min(left, kRecordContent);
      const std::span<const uint8_t> part = piece.first(std::min(piece.size(), record - have));
      piece = piece.subspan(part.size());
      const bool whole = part.size() == record;
      if (!whole) std::ranges::copy(part, gathered.data() + have);
      have += part.size();
      if (have < record) continue;
      KeepBuffers(left > record);
      TRY(WriteRecord({whole ? part.data() : gathered.data(), record}));
      left -= std::exchange(have, 0);
    }
  }
  return {};
}

void TlsStream::End() {
  const OpenSslCall call;
  if (!failed_ && SSL_shutdown(ssl_.get()) < 0) ERR_clear_error();
}

Buffer TlsStream::TakeOutput() {
  const Buffer all = std::exchange(out_, Buffer());
  return written_ == 0 ? Buffer() : all.Slice(0, std::exchange(written_, 0));
}

// ---- reading ----

std::span<uint8_t> TlsStream::Room(bool much) {
  CHECK(begin_ == end_);
  const size_t wanted = much                                              ? kLargeInput
                        : end_ >= kSmallInput || in_.size() > kSmallInput ? kUsualInput
                                                                          : kSmallInput;
  if (in_.size() != wanted) in_ = Buffer::Allocate(wanted);
  begin_ = end_ = 0;
  return {in_.mutable_data(), in_.size()};
}

Result<size_t> TlsStream::Read(uint8_t* to, size_t size) {
  const OpenSslCall call;
  size_t done = 0;
  while (done < size && !ended_ && (begin_ < end_ || SSL_pending(ssl_.get()) > 0)) {
    if (ERR_peek_error() != 0) ERR_clear_error();  // stale errors on this thread would mislead SSL_get_error(3)
    KeepBuffers(size - done > kUsualInput);
    size_t n = 0;
    if (SSL_read_ex(ssl_.get(), to + done, size - done, &n) == 1) {
      done += n;
      partial_ = false;  // OpenSSL does not read ahead, so it has no part of the next record
      continue;
    }
    const int why = SSL_get_error(ssl_.get(), 0);
    ended_ = why == SSL_ERROR_ZERO_RETURN;
    if (!ended_ && why != SSL_ERROR_WANT_READ) return Failed();
  }
  return done;
}

}  // namespace shoal::rpc_internal
