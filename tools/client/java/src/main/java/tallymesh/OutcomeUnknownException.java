package tallymesh;

/** The operation may have been executed, or may still be. Submit it again with the same id to find out. */
public final class OutcomeUnknownException extends TallymeshException {
  private static final long serialVersionUID = 1;
  /** Of the operation. */
  private final String operationId;

  OutcomeUnknownException(String operationId, TallymeshException cause) {
    super("outcome_unknown",
        "the outcome of operation " + operationId
            + " is unknown; submit it again with the same id. The last problem: " + cause.getMessage(),
        cause);
    this.operationId = operationId;
  }

  /** {@return the id for {@link Operation#withId}} */
  public String operationId() { return operationId; }
}
