package tallymesh;

/** No gateway has given a valid answer in time, or the thread was interrupted. Nothing was executed. */
public final class UnavailableException extends TallymeshException {
  private static final long serialVersionUID = 1;
  transient long retryAfterMs; // as the node has asked
  transient boolean wasReceived = true; // false if the gateway has certainly not taken the request

  UnavailableException(String code, String message, Throwable cause) { super(code, message, cause); }
}
