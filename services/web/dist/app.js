import{se as a}from"./chunk-HRZZFKI6.js";a();
