// etcd through gRPC. All clients share one HTTP/2 connection to the leader, which saves etcd
// forwarding and system calls. Field numbers are those of etcdserverpb/rpc.proto.
#include "tools/client/http_client.hpp"
#include "tools/lab/bench/database.hpp"

#include <nghttp2/nghttp2.h>
#include <unistd.h>

namespace tallymesh::tally::bench {

namespace {

/// Appends a length-delimited protobuf field: the number with the wire type 2, the length as a
/// varint, and the content. The number must be below 16, so that it fits into one byte.
void append_field(std::string& out, int number, std::string_view content) {
  out += static_cast<char>(number << 3 | 2);
  auto size = content.size();
  for (; size >= 128; size >>= 7)
    out += static_cast<char>(size | 128);
  out += static_cast<char>(size);
  out += content;
}

nghttp2_nv header(std::string_view name, std::string_view value) {
  const auto raw = [](std::string_view text) {
    return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text.data()));
  };
  return {raw(name), raw(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE};
}

std::string_view chars(const std::uint8_t* data, std::size_t size) {
  return {reinterpret_cast<const char*>(data), size};
}

class etcd : public database {
public:
  explicit etcd(std::size_t count) {
    space_.require("etcd", "etcd-server");
    std::vector<std::string> peers;
    std::string cluster;
    for (std::size_t i = 0; i < count; ++i) {
      peers.push_back("http://127.0.0.1:" + std::to_string(free_port()));
      cluster += (i > 0 ? ",n" : "n") + std::to_string(i) + "=" + peers[i];
    }
    for (std::size_t i = 0; i < count; ++i) {
      const auto url =
          members_.emplace_back(client::http_target{false, "127.0.0.1", free_port()})
              .target()
              .url();
      space_.start({"etcd", "--name=n" + std::to_string(i), "--initial-cluster=" + cluster,
                    "--listen-peer-urls=" + peers[i],
                    "--initial-advertise-peer-urls=" + peers[i], "--listen-client-urls=" + url,
                    "--advertise-client-urls=" + url, "--max-txn-ops=10000",
                    "--quota-backend-bytes=8589934592", "--logger=zap", "--log-level=error"});
    }
    for (auto& each : members_)
      wait_until("etcd", [&] { return metric(each, "server_has_leader") == 1; });
  }

  ~etcd() override { disconnect(); }

  std::vector<int> connect(const traffic& shape) override {
    disconnect();
    reads_ = shape.kind == request_kind::read;
    calls_.assign(shape.clients, {});
    for (auto& each : members_)
      if (socket_ < 0 && metric(each, "server_is_leader") == 1)
        socket_ = connect_to(each.target().port);
    if (socket_ < 0) fail("etcd has no leader");
    nghttp2_session_callbacks* callbacks = nullptr;
    nghttp2_session_callbacks_new(&callbacks);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_session_client_new(&session_, callbacks, this);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, nullptr, 0);
    // The window of the whole connection is only 64 KiB by default, and all clients share it.
    nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, 1 << 30);
    return {socket_};
  }

  void send(std::size_t client, record_range records) override {
    auto& pending = calls_[client];
    pending.ok = false;
    pending.sent = 0;
    pending.response.clear();
    // A gRPC message begins with a flag for compression and four bytes of length, big-endian.
    constexpr std::size_t prefix_bytes = 5;
    pending.request.assign(prefix_bytes, '\0');
    const auto path = encode(pending.request, records);
    for (int i = 0; i < 4; ++i)
      pending.request[4 - i] =
          static_cast<char>((pending.request.size() - prefix_bytes) >> 8 * i);
    const nghttp2_nv headers[] = {header(":method", "POST"),
                                  header(":scheme", "http"),
                                  header(":path", path),
                                  header(":authority", "127.0.0.1"),
                                  header("content-type", "application/grpc"),
                                  header("te", "trailers")};
    const nghttp2_data_provider body{{.ptr = &pending}, copy_body};
    if (nghttp2_submit_request(session_, nullptr, headers, std::size(headers), &body, &pending)
        < 0)
      fail("etcd: cannot send a request");
  }

  void flush() override {
    output_.clear();
    const std::uint8_t* data = nullptr;
    for (ssize_t size; (size = nghttp2_session_mem_send(session_, &data)) > 0;)
      output_ += chars(data, size);
    write_all(socket_, output_);
  }

  void receive(std::size_t, std::vector<std::size_t>& finished) override {
    const auto data = read_some(socket_);
    if (nghttp2_session_mem_recv(session_, reinterpret_cast<const std::uint8_t*>(data.data()),
                                 data.size())
        < 0)
      fail("etcd: invalid HTTP/2");
    for (const auto* each : closed_) {
      // A read of a missing key succeeds too, so we look for a field of the row.
      if (!each->ok || (reads_ && each->response.find("\"caller\"") == std::string::npos))
        fail("etcd: a request failed: " + each->response);
      finished.push_back(each - calls_.data());
    }
    closed_.clear();
  }

  void wait_for_replicas() override {
    double committed = 0;
    for (auto& each : members_)
      committed = std::max(committed, metric(each, "server_proposals_committed_total"));
    for (auto& each : members_)
      wait_until("etcd's followers",
                 [&] { return metric(each, "server_proposals_applied_total") >= committed; });
  }

  std::uint64_t count_rows() override {
    std::uint64_t lowest = UINT64_MAX;
    for (auto& each : members_)
      lowest = std::min<std::uint64_t>(lowest, metric(each, "debugging_mvcc_keys_total"));
    return lowest;
  }

  std::size_t nodes() const override { return members_.size(); }

  usage used() override {
    auto sum = space_.used();
    // Go does not call the C library, so the preloaded counter sees nothing. A commit of the
    // backend syncs twice.
    for (auto& each : members_)
      sum.syncs += metric(each, "disk_wal_fsync_duration_seconds_count")
                   + 2 * metric(each, "disk_backend_commit_duration_seconds_count");
    return sum;
  }

private:
  struct call {
    std::string request, response;
    std::size_t sent = 0;
    bool ok = false;
  };

  static double metric(client::http_client& member, const std::string& name) {
    const auto response = member.send({client::http_method::get, "/metrics"});
    return response ? number_after(response->body, "\netcd_" + name + " ") : 0;
  }

  /// Appends the message and returns the path of its method.
  std::string_view encode(std::string& out, record_range records) const {
    if (reads_) {
      append_field(out, 1, record(records.first).id);
      out += "\x38\x01"; // serializable: a local read, as in the other systems
      return "/etcdserverpb.KV/Range";
    }
    std::string value, put, operation;
    for (auto i = records.first; i < records.end(); ++i) {
      const record row(i, records.among);
      row.append_json(value.erase());
      append_field(put.erase(), 1, row.id);
      append_field(put, 2, value);
      if (records.count == 1) {
        out += put;
        return "/etcdserverpb.KV/Put";
      }
      append_field(operation.erase(), 2, put); // RequestOp.request_put
      append_field(out, 2, operation);         // TxnRequest.success
    }
    return "/etcdserverpb.KV/Txn";
  }

  static call& call_of(nghttp2_session* session, std::int32_t stream) {
    return *static_cast<call*>(nghttp2_session_get_stream_user_data(session, stream));
  }

  static ssize_t copy_body(nghttp2_session*, std::int32_t, std::uint8_t* out, std::size_t room,
                           std::uint32_t* flags, nghttp2_data_source* source, void*) {
    auto& pending = *static_cast<call*>(source->ptr);
    const auto size = pending.request.copy(reinterpret_cast<char*>(out), room, pending.sent);
    pending.sent += size;
    if (pending.sent == pending.request.size()) *flags |= NGHTTP2_DATA_FLAG_EOF;
    return size;
  }

  static int on_header(nghttp2_session* session, const nghttp2_frame* frame,
                       const std::uint8_t* name, std::size_t name_size,
                       const std::uint8_t* value, std::size_t value_size, std::uint8_t, void*) {
    auto& pending = call_of(session, frame->hd.stream_id);
    if (chars(name, name_size) == "grpc-status") pending.ok = chars(value, value_size) == "0";
    if (chars(name, name_size) == "grpc-message") pending.response += chars(value, value_size);
    return 0;
  }

  static int on_data(nghttp2_session* session, std::uint8_t, std::int32_t stream,
                     const std::uint8_t* data, std::size_t size, void*) {
    call_of(session, stream).response += chars(data, size);
    return 0;
  }

  static int on_close(nghttp2_session* session, std::int32_t stream, std::uint32_t,
                      void* self) {
    static_cast<etcd*>(self)->closed_.push_back(&call_of(session, stream));
    return 0;
  }

  void disconnect() {
    nghttp2_session_del(std::exchange(session_, nullptr));
    if (socket_ >= 0) ::close(std::exchange(socket_, -1));
  }

  workspace space_;
  std::vector<client::http_client> members_;
  int socket_ = -1;
  nghttp2_session* session_ = nullptr;
  bool reads_ = false;
  std::vector<call> calls_; ///< one for each client
  std::vector<call*> closed_;
  std::string output_;
};

} // namespace

std::unique_ptr<database> start_etcd(std::size_t nodes) {
  return std::make_unique<etcd>(nodes);
}

} // namespace tallymesh::tally::bench
