// A client that gSOAP generates stores a row, reads it back and gets a fault:
// tests/end_to_end/soap. gSOAP writes "_USCORE" for an underscore in a name.
#include "parcels_USCOREbinding.nsmap"
#include "soapH.h"

static void check(struct soap* node, int expected) {
  if (node->error == expected) return;
  soap_print_fault(node, stderr);
  exit(1);
}

int main(int argc, char** argv) {
  struct soap* node = soap_new1(SOAP_C_UTFSTRING);
  const char* token = argv[argc - 1]; // gSOAP forgets it after each call

  struct ns1__Row_USCOREparcels row = {.id = "c",
                                       .owner = "长沙 & <sons>",
                                       .price = "1234567890123.456",
                                       .number = INT64_MAX,
                                       .state = _ns1__Row_USCOREparcels_state__new_};
  struct _ns1__Store_USCOREparcels store = {&row};
  struct _ns1__Store_USCOREparcelsResponse stored;
  node->bearer = token;
  soap_call___ns1__Store_USCOREparcels(node, NULL, NULL, &store, &stored);
  check(node, SOAP_OK);

  struct _ns1__Get_USCOREparcels get = {"c"};
  struct _ns1__Get_USCOREparcelsResponse got;
  node->bearer = token;
  soap_call___ns1__Get_USCOREparcels(node, NULL, NULL, &get, &got);
  check(node, SOAP_OK);
  printf("%s %s %lld %s\n", got.row->owner, got.row->price, (long long)got.row->number,
         soap__ns1__Row_USCOREparcels_state2s(node, got.row->state));

  struct _ns1__send send = {"c", time(NULL)};
  struct _ns1__sendResponse sent;
  node->bearer = token;
  soap_call___ns1__send(node, NULL, NULL, &send, &sent);
  check(node, SOAP_OK);
  node->bearer = token;
  soap_call___ns1__send(node, NULL, NULL, &send, &sent);
  check(node, SOAP_FAULT);
  const struct ns1__Refusal* why = node->fault->detail->ns1__Refused;
  const char* last_word = strrchr(why->reason, ' ');
  printf("%s %s\n", why->code, last_word ? last_word + 1 : why->reason);
}
