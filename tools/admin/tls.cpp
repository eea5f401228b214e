#include "tools/admin/tls.hpp"

#include "configs/document.hpp"
#include "configs/network.hpp"
#include "messages/base/bytes.hpp"

#include <memory>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

namespace tallymesh::tally {

namespace {

template <class T>
using openssl_ptr = std::unique_ptr<T, void (*)(T*)>;

constexpr long certificate_days = 825; ///< some browsers accept no longer time

bool add_extension(X509& certificate, int nid, const std::string& text) {
  const openssl_ptr<X509_EXTENSION> extension(
      X509V3_EXT_conf_nid(nullptr, nullptr, nid, text.c_str()), X509_EXTENSION_free);
  return extension && X509_add_ext(&certificate, extension.get(), -1) == 1;
}

bool describe_host(X509& certificate, const std::string& host) {
  constexpr std::size_t max_common_name_bytes = 64;
  const auto common_name = host.substr(0, max_common_name_bytes);
  auto* name = X509_get_subject_name(&certificate);
  return X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, as_bytes(common_name).data(),
                                    static_cast<int>(common_name.size()), -1, 0)
             == 1
         && X509_set_issuer_name(&certificate, name) == 1
         && add_extension(certificate, NID_basic_constraints, "critical,CA:FALSE")
         && add_extension(certificate, NID_ext_key_usage, "serverAuth")
         && add_extension(certificate, NID_subject_alt_name,
                          (configs::ip_address_from_text(host) ? "IP:" : "DNS:") + host
                              + ",DNS:localhost,IP:127.0.0.1,IP:::1");
}

/// Browsers refuse two certificates with the same issuer and serial number.
bool set_random_serial(X509& certificate) {
  const openssl_ptr<BIGNUM> serial(BN_new(), BN_free);
  return serial && BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1
         && BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(&certificate));
}

std::string content_of(BIO& memory) {
  char* data = nullptr;
  const auto size = BIO_get_mem_data(&memory, &data);
  return {data, static_cast<std::size_t>(size)};
}

} // namespace

result<tls_identity> make_tls_identity(const std::string& host) {
  const openssl_ptr<EVP_PKEY> key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"),
                                  EVP_PKEY_free);
  const openssl_ptr<X509> certificate(X509_new(), X509_free);
  const openssl_ptr<BIO> certificate_pem(BIO_new(BIO_s_mem()), BIO_free_all),
      key_pem(BIO_new(BIO_s_secmem()), BIO_free_all);
  auto* x509 = certificate.get();
  // The certificate is valid since yesterday, because the clocks of clients may be behind. Its
  // end is two days early, so that the whole period stays one day below `certificate_days`.
  const bool is_made =
      key && x509 && certificate_pem && key_pem && X509_set_version(x509, X509_VERSION_3) == 1
      && set_random_serial(*x509) && describe_host(*x509, host)
      && X509_time_adj_ex(X509_getm_notBefore(x509), -1, 0, nullptr)
      && X509_time_adj_ex(X509_getm_notAfter(x509), certificate_days - 2, 0, nullptr)
      && X509_set_pubkey(x509, key.get()) == 1 && X509_sign(x509, key.get(), EVP_sha256()) > 0
      && PEM_write_bio_X509(certificate_pem.get(), x509) == 1
      && PEM_write_bio_PrivateKey(key_pem.get(), key.get(), nullptr, nullptr, 0, nullptr,
                                  nullptr)
             == 1;
  if (!is_made)
    return make_error(errc::bad_config, "cannot create a TLS certificate for " + host);
  return tls_identity{content_of(*certificate_pem), content_of(*key_pem)};
}

result<bool> certificate_names(const std::filesystem::path& file, const std::string& host) {
  TALLYMESH_TRY(const auto pem, configs::read_bounded(file));
  const openssl_ptr<BIO> input(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())),
                               BIO_free_all);
  const openssl_ptr<X509> certificate(
      input ? PEM_read_bio_X509(input.get(), nullptr, nullptr, nullptr) : nullptr, X509_free);
  if (!certificate) return make_error(errc::bad_config, file.string() + " has no certificate");
  if (configs::ip_address_from_text(host))
    return X509_check_ip_asc(certificate.get(), host.c_str(), 0) == 1;
  return X509_check_host(certificate.get(), host.data(), host.size(), 0, nullptr) == 1;
}

} // namespace tallymesh::tally
