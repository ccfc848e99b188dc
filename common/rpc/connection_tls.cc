// Encrypted connections: what stands between the socket and the frames.
#include <sys/socket.h>

#include <asio/redirect_error.hpp>
#include <asio/use_awaitable.hpp>

#include "common/rpc/auth.h"
#include "common/rpc/client_key.h"
#include "common/rpc/connection.h"

namespace shoal::rpc_internal {
namespace {

constexpr size_t kMaxTlsHello = 8 << 10;   // bytes that a client may send before it has proved the key
constexpr size_t kSealAtOnce = 128 << 10;  // bytes; the other end decrypts while the next ones are encrypted
constexpr size_t kMuch = 64 << 10;  // bytes still to come of a payload: they are taken from the socket in large pieces

}  // namespace

asio::awaitable<Status> ConnectionImpl::ShakeHands() {
  Tls& tls = *tls_;
  size_t total = 0;
  for (;;) {
    const std::string_view received = in_.view().substr(in_begin_, in_end_ - in_begin_);
    Result<bool> done = tls.handshake->Take(received);
    total += received.size();
    in_begin_ = in_end_ = 0;
    SendAfterUnsent(tls.handshake->Output());
    if (done && *done) break;
    FlushTls();
    if (!done) co_return Fail(HandshakeError(done.error()));
    if (side_ == Side::kServer && total > kMaxTlsHello)
      co_return Fail(ErrorCode::kTooLarge, "the other end's hello is too long");
    asio::error_code error;
    in_end_ = co_await socket_.async_read_some(asio::buffer(in_.mutable_data(), in_.size()),
                                               asio::redirect_error(asio::use_awaitable, error));
    if (error) co_return Fail(HandshakeError(EndOf(error)));
    progress_in_ = std::chrono::steady_clock::now();
  }
  known_ = tls.handshake->peer();
  // No other connection has these secrets, so a proof that goes with them is for this one (NewKeyProof).
  const auto bound =
      KeyedHash(side_ == Side::kClient ? tls.handshake->sends() : tls.handshake->receives(), "shoal connection");
  server_nonce_.assign(bound.begin(), bound.end());
  tls.writer.emplace(tls.handshake->sends());
  tls.reader.emplace(tls.handshake->receives(), tls.handshake->Rest());
  tls.handshake.reset();
  FlushTls();  // with a client's HELLO
  co_return Status{};
}

Error ConnectionImpl::HandshakeError(const Error& error) const {
  if (side_ == Side::kServer) return error;
  if (error.code == ErrorCode::kAuthFailed) return {error.code, OtherKey()};
  if (error.code == ErrorCode::kBadMessage)
    return {
        error.code,
        "what answers at " + peer_ + " is no server of Shoal: check the address and the port (" + error.message + ")",
        ErrorReason::kNotShoal};
  return {error.code, "the server at " + peer_ + " did not begin an encrypted connection: " + error.message,
          error.reason};
}

// The role and the name are those that the key was made for; what a hello says of itself is no proof.
Status ConnectionImpl::CheckPeer(const pb::HelloRequest& hello) {
  if (!tls_ && !key_->plain.Allow(local_host_, peer_host_)) {
    return Fail(ErrorCode::kNotPermitted, "connections from " + peer_host_ +
                                              " must be encrypted: upgrade Shoal there, or name the network in the key "
                                              "files of both machines (plain = SUBNET) if it is private already");
  }
  if (!tls_) {
    TRY_ASSIGN(known_, FindPeer(hello.identity(), hello.key()));
    if (hello.identity().empty()) return {};
  }
  if (hello.role() != known_.identity.role())
    return Fail(ErrorCode::kAuthFailed, "the other end is not what its key was made for");
  if (tls_ && hello.instance() == context_.instance)
    return Fail(ErrorCode::kAuthFailed, "somebody has sent this server its own connection back");
  return {};
}

asio::awaitable<size_t> ConnectionImpl::ReceiveTls(uint8_t* to, size_t size, asio::error_code& error) {
  RecordReader& reader = *tls_->reader;
  for (;;) {
    Result<size_t> opened = reader.Open(to, size);
    if (reader.TakeUpdateRequest()) tls_->writer->UpdateSoon();
    if (!opened) {
      tls_->problem = opened.error().message;
      error = asio::error::connection_aborted;
      co_return 0;
    }
    if (*opened > 0) co_return *opened;
    if (reader.ended()) {
      error = asio::error::eof;
      co_return 0;
    }
    const std::span<uint8_t> room = reader.Room(size >= kMuch);
    const size_t n = co_await socket_.async_read_some(asio::buffer(room.data(), room.size()),
                                                      asio::redirect_error(asio::use_awaitable, error));
    if (error) co_return 0;
    reader.Received(n);
    progress_in_ = std::chrono::steady_clock::now();
  }
}

void ConnectionImpl::FlushTls() {
  Tls& tls = *tls_;
  while (!closed()) {
    if (tls.sent == tls.sealed.size()) {
      tls.sealed = Buffer();
      tls.sent = 0;
      if (!tls.writer || out_.empty()) return;
      Seal();
    }
    // What follows at once goes into the same packet (send(2), MSG_MORE).
    const int more = tls.writer && !out_.empty() ? MSG_MORE : 0;
    const ssize_t n = send(socket_.native_handle(), tls.sealed.data() + tls.sent, tls.sealed.size() - tls.sent,
                           MSG_DONTWAIT | MSG_NOSIGNAL | more);
    if (n >= 0) {
      tls.sent += static_cast<size_t>(n);
      progress_out_ = std::chrono::steady_clock::now();
    } else if (errno == EAGAIN) {
      return FlushWhenWritable();
    } else if (errno != EINTR) {
      return Shut(ErrnoError(errno, "cannot send"), false);
    }
  }
}

// Encrypts the next bytes of the frames that wait, in records that are as full as they can be: small frames share one,
// and a payload is encrypted from where it lies.
void ConnectionImpl::Seal() {
  RecordWriter& writer = *tls_->writer;
  const size_t total = std::min(queued_bytes_, kSealAtOnce);
  Buffer sealed = Buffer::Allocate(RecordWriter::Room(total));
  uint8_t* at = sealed.mutable_data();
  size_t left = total, room = 0, skip = out_offset_;  // room: in the record under way
  const auto add = [&](const Buffer& part) {
    size_t from = std::min(skip, part.size());
    skip -= from;
    while (from < part.size() && left > 0) {
      if (room == 0) writer.Begin(at, room = std::min(left, kMaxContent));
      const size_t n = std::min(room, part.size() - from);
      writer.Add(part.data() + from, n);
      from += n;
      left -= n;
      room -= n;
      if (room == 0) at = writer.End();
    }
  };
  for (auto frame = out_.begin(); frame != out_.end() && left > 0; ++frame) {
    add(frame->head);
    for (const Buffer& part : frame->payload) add(part);
  }
  tls_->sealed = sealed.Slice(0, static_cast<size_t>(at - sealed.data()));
  DropSent(total);
}

void ConnectionImpl::SendAfterUnsent(std::string_view bytes) {
  if (bytes.empty()) return;
  Tls& tls = *tls_;
  std::string all(tls.sealed.view().substr(tls.sent));
  tls.sealed = Buffer::CopyOf(all.append(bytes));
  tls.sent = 0;
}

// A connection's last record says that it is whole (RFC 8446, section 6.1).
void ConnectionImpl::SayGoodbye() {
  if (!tls_->writer || tls_->sent < tls_->sealed.size()) return;
  const uint8_t close_notify[] = {1, 0};
  uint8_t record[kRecordExtra + sizeof close_notify];
  tls_->writer->Begin(record, sizeof close_notify, kAlertRecord);
  tls_->writer->Add(close_notify, sizeof close_notify);
  tls_->writer->End();
  (void)!send(socket_.native_handle(), record, sizeof record, MSG_DONTWAIT | MSG_NOSIGNAL);
}

}  // namespace shoal::rpc_internal
