// A connection with or without TLS, behind one interface. Owned by one connection; used on
// its thread only.
#pragma once

#include "messages/base/result.hpp"

#include <array>
#include <boost/asio/ip/tcp.hpp>
#include <chrono>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>

namespace boost::asio::ssl {
class context;
}

namespace tallymesh::http {

class transport {
public:
  using done_function = std::function<void(boost::system::error_code, std::size_t)>;
  virtual ~transport() = default;

  virtual void handshake(done_function done) = 0; ///< does nothing without TLS
  virtual void read_some(boost::asio::mutable_buffer into, done_function done) = 0;
  virtual void write_all(std::array<boost::asio::const_buffer, 2> parts,
                         done_function done) = 0;
  /// Sends the end of the stream: TLS's close_notify, then TCP's FIN.
  virtual void end_writing(done_function done) = 0;
  virtual boost::asio::ip::tcp::socket& socket() = 0;
  /// SHA-256, in hexadecimal, of a certificate whose private key the client has; or empty.
  virtual std::string client_certificate() { return {}; }
};

std::unique_ptr<transport> plain_transport(boost::asio::ip::tcp::socket socket);
/// `server`: the host name that a client expects in the certificate; empty for the server's
/// side.
std::unique_ptr<transport> tls_transport(boost::asio::ip::tcp::socket socket,
                                         std::shared_ptr<boost::asio::ssl::context> context,
                                         const std::string& server = {});

/// TLS 1.2 or later for a client that trusts the authorities in this PEM file, or else those of
/// the system. Errors: bad_config.
result<std::shared_ptr<boost::asio::ssl::context>> client_tls(const std::string& authorities);

/// TLS 1.2 or later, with a PEM certificate chain and its key. Errors: bad_config.
result<std::shared_ptr<boost::asio::ssl::context>>
load_tls(const std::filesystem::path& certificate, const std::filesystem::path& key,
         bool asks_for_certificate);

/// The last second in which its certificate is valid.
std::optional<std::chrono::sys_seconds> expiry_of(boost::asio::ssl::context& tls);

} // namespace tallymesh::http
