package tallymesh;

/** The TLS certificate of the gateway is not trusted, has expired, or is for another name. Nothing was sent. */
public final class BadCertificateException extends TallymeshException {
  private static final long serialVersionUID = 1;

  BadCertificateException(String message, Throwable cause) { super("bad_certificate", message, cause); }
}
