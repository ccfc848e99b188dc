#include "chunkserver/ops/traffic.h"

#include "common/proto/control.pb.h"

namespace shoal {

void TrafficMeter::Sums::Add(const Sums& other) {
  reads += other.reads;
  read_bytes += other.read_bytes;
  writes += other.writes;
  written_bytes += other.written_bytes;
  wait_ns += other.wait_ns;
}

void TrafficMeter::Sums::Fill(pb::Traffic* out) const {
  out->set_reads(reads);
  out->set_read_bytes(read_bytes);
  out->set_writes(writes);
  out->set_written_bytes(written_bytes);
  out->set_wait_ns(wait_ns);
}

void TrafficMeter::Count(Connection& client, ChunkId chunk, const Sums& one) {
  const std::string name = client.peer_name() + " on " + client.peer_host();
  std::lock_guard lock(mutex_);
  all_.Add(one);
  clients_.Count(name).Add(one);
  chunks_.Count(chunk).Add(one);
}

void TrafficMeter::Take(pb::HeartbeatRequest* into) {
  std::lock_guard lock(mutex_);
  all_.Fill(into->mutable_traffic());
  clients_.ForEach([&](const std::string& client, const Sums& sums) {
    pb::Traffic* traffic = into->add_busy_clients();
    traffic->set_client(client);
    sums.Fill(traffic);
  });
  chunks_.ForEach([&](ChunkId chunk, const Sums& sums) {
    pb::Traffic* traffic = into->add_busy_chunks();
    traffic->set_chunk(chunk.value);
    sums.Fill(traffic);
  });
  all_ = {};
  clients_.Clear();
  chunks_.Clear();
}

}  // namespace shoal
