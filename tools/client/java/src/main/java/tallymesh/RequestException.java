package tallymesh;

/** The node has not accepted the request. Nothing was executed. */
public final class RequestException extends TallymeshException {
  private static final long serialVersionUID = 1;
  /** Of HTTP. */
  private final int status;

  RequestException(String code, String message, int status) {
    super(code, message, null);
    this.status = status;
  }

  /** {@return the status of HTTP} */
  public int status() { return status; }
}
