<?xml version="1.0" encoding="Shift_JIS" standalone="no"?>
<Document id="Document" xmlns:ns0="http://www.w3.org/2001/XMLSchema-instance" ns0:noNamespaceSchemaLocation="EP.xsd">
    <Prescription>
        <PrescriptionManagement id="PrescriptionManagement">
            <Version Value="EPS1.0"/>
        </PrescriptionManagement>
        <PrescriptionDocument id="PrescriptionDocument">U0oxCjEsMSwwMDAwMDAxLDEzLOWJsuespuippumok+OCr+ODquODi+ODg+OCrwo1LCws6Kmm6aiT&#13;
44CA5Yy75birCjExLCzoqabpqJPjgIDmgqPogIUsCjIwMSwxLDEsMSwyLDk5OTk5OTk5OSzoqabp&#13;
qJPnlKjpjKDliaQsMywxLOmMoAo=</PrescriptionDocument>
        <PrescriptionSign/>
    </Prescription>
</Document>
