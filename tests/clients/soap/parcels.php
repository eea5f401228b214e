<?php
// The SOAP client of PHP stores a row, reads it back and gets a fault: tests/end_to_end/soap.
[, $wsdl, $token] = $argv;
$node = new SoapClient($wsdl, ['login' => 'admin', 'password' => $token]);
$node->Store_parcels(['row' => ['id' => 'php', 'owner' => '长沙 & <sons>', 'price' => '1234567890123.456',
                                'number' => PHP_INT_MAX, 'state' => 'new']]);
$row = $node->Get_parcels(['id' => 'php'])->row;
echo "$row->owner $row->price $row->number $row->state\n";
$node->send(['id' => 'php', 'sent' => '2026-11-05T16:30:00+08:00']);
try {
    $node->send(['id' => 'php', 'sent' => '2026-11-05T16:30:00+08:00']);
} catch (SoapFault $fault) {
    $why = $fault->detail->Refused;
    echo "$why->code ", preg_replace('/.*: /', '', $why->reason), "\n";
}
